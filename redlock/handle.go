package redlock

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

// handleVersion starts every handle. Handles wait in queues across upgrades, so later releases must read this format.
const handleVersion = "rl1"

// formatHandle returns VERSION.HOLDER.TTL.CHECKSUM, with VERSION-SLOT for a permit. The checksum also covers the keys
// of the lock.
func (ls *lockSpec) formatHandle(d quorum.Detached) string {
	head := handleVersion
	if ls.primitive == node.Semaphore {
		head += "-" + strconv.Itoa(d.Slot)
	}
	body := fmt.Sprintf("%s.%s.%d", head, base64.RawURLEncoding.EncodeToString([]byte(d.Holder)), d.TTL.Milliseconds())
	covered := []byte(body)
	for i := range ls.keys {
		covered = fmt.Appendf(covered, " %d:%s", len(ls.keys[i].Lock), ls.keys[i].Lock)
	}
	return fmt.Sprintf("%s.%.8x", body, sha256.Sum256(covered))
}

// parseHandle reverses formatHandle. Its errors do not quote the handle.
func (ls *lockSpec) parseHandle(handle string) (quorum.Detached, error) {
	handle = strings.TrimSpace(handle) // a file adds a newline, and a char column pads
	fields := strings.SplitN(handle, ".", 5)
	version, slot, isPermit := strings.Cut(fields[0], "-")
	if len(handle) > maxHandleLen || len(fields) != 4 || version != handleVersion {
		return quorum.Detached{}, invalidError("resume", ls.name, "the handle is malformed, or from a later release")
	}
	holder, holderErr := base64.RawURLEncoding.DecodeString(fields[1])
	millis, ttlErr := strconv.ParseInt(fields[2], 10, 64)
	d := quorum.Detached{Holder: string(holder), TTL: time.Duration(millis) * time.Millisecond}
	d.Slot, _ = strconv.Atoi(slot) // 0 for a mutex; any other text fails the comparison below
	switch {
	case holderErr != nil || ttlErr != nil || d.Holder == "" || d.TTL <= 0 || d.Slot < 0 || d.Slot >= MaxPermits:
		return quorum.Detached{}, invalidError("resume", ls.name, "the handle is malformed")
	case isPermit != (ls.primitive == node.Semaphore):
		return quorum.Detached{}, invalidError("resume", ls.name, "the handle is not for a %v", ls.primitive)
	case ls.formatHandle(d) != handle:
		return quorum.Detached{}, invalidError("resume", ls.name,
			"the handle is for another name or key prefix, or is corrupted")
	}
	return d, nil
}
