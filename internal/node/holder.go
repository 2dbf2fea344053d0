package node

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"strings"
	"time"

	"github.com/google/uuid"
)

// ReleasedPrefix precedes the last holder in the value of a released lock that remains for its minimum hold.
const ReleasedPrefix = "released:"

// idLen is the length of this library's holder IDs, which are UUIDs. A space and a human-readable label may follow. The
// label is stored in the lock's value to save a key.
const idLen = 36

// Labeled joins an ID and an optional label into a holder.
func Labeled(id []byte, label string) (holder string) {
	if label == "" {
		return string(id)
	}
	return string(id) + " " + label
}

// IDOf returns the ID of a holder, without its label.
func IDOf(holder string) string {
	id, _, _ := strings.Cut(holder, " ")
	return id
}

// LabelOf returns the label of a holder, or "" if it has none. Holders of other libraries have none.
func LabelOf(holder string) string {
	if len(holder) <= idLen || holder[idLen] != ' ' {
		return ""
	}
	return holder[idLen+1:]
}

// StartOf returns the time in a holder's ID. It is zero for a holder of another library, whose ID is no UUIDv7.
func StartOf(holder string) time.Time {
	parsed, err := uuid.Parse(IDOf(holder))
	if err != nil || parsed.Version() != 7 {
		return time.Time{}
	}
	return time.UnixMilli(int64(binary.BigEndian.Uint64(parsed[:8]) >> 16))
}

// PublicID returns an identifier that distinguishes holders but cannot be used to release a lock.
func PublicID(holder string) string {
	sum := sha256.Sum256([]byte(IDOf(holder)))
	return hex.EncodeToString(sum[:8])
}

// MatchesHolder reports whether text identifies the holder with the given public ID. text may be the public ID, the
// holder ID, or the whole value of the lock key.
func MatchesHolder(text, publicID string) bool {
	return text == publicID || PublicID(text) == publicID || PublicID(ReleasedPrefix+text) == publicID
}
