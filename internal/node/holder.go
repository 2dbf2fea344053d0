package node

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// ReleasedPrefix begins the value of a lock that was released, but stays for the rest of its minimum hold. The last
// holder follows.
const ReleasedPrefix = "released:"

// idLen is the length of the holder ids of this library, which are UUIDs. A space and a label may follow, so that
// people know who it is. The label stands in the lock itself, as another key would cost more.
const idLen = 36

// Labeled returns the holder with this id and label. The label may be "".
func Labeled(id, label string) (holder string) {
	if label == "" {
		return id
	}
	return id + " " + label
}

// IDOf returns the id of a holder, without its label.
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

// PublicID returns an id that tells holders apart. Nobody can release a lock with it.
func PublicID(holder string) string {
	sum := sha256.Sum256([]byte(IDOf(holder)))
	return hex.EncodeToString(sum[:8])
}

// MatchesHolder reports whether text stands for the holder with this public id. It may be the public id, the holder's own id,
// or the whole value of the lock's key.
func MatchesHolder(text, publicID string) bool {
	return text == publicID || PublicID(text) == publicID || PublicID(ReleasedPrefix+text) == publicID
}
