package node

import (
	"cmp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redquorum/locks/internal/hashslot"
)

// RestartGuard keeps masters that may have forgotten locks from granting new ones: see "Restart guard" in docs/algorithm.md. A
// nil RestartGuard does nothing. It is safe for concurrent use.
type RestartGuard struct {
	Record, Horizon, DetectedAt string // keys of what a master knows about itself: see record.lua
	Index, Released, Copying    string // keys for long locks: see long/index.lua and long/copy.lua

	// OnUnresolved, if set, is called when a new connection finds a master whose quarantine is unresolved. It must not
	// block. Set it before the first operation.
	OnUnresolved func()

	maxTTL               time.Duration
	oldPolicy, newPolicy string // what Terms returns
	voted                atomic.Bool
}

// NewRestartGuard returns the guard of a client with this key prefix. maxTTL is how long a master is silent if the others
// cannot tell it for how long. If it is 0, the guard is off.
func NewRestartGuard(prefix string, maxTTL time.Duration) *RestartGuard {
	key := RecordKey(prefix)
	g := &RestartGuard{
		Record: key, Horizon: key + ":last", DetectedAt: key + ":asked",
		Index: key + ":long", Released: key + ":released", Copying: key + ":copying", maxTTL: maxTTL,
	}
	if maxTTL > 0 {
		ms := strconv.FormatInt(maxTTL.Milliseconds(), 10)
		g.oldPolicy, g.newPolicy = "old "+ms, "new "+ms
	}
	return g
}

// Enabled reports whether the guard is on.
func (g *RestartGuard) Enabled() bool { return g != nil && g.oldPolicy != "" }

// IsLong reports whether a lock that lasts for d can outlast a quarantine, so that masters must track it by name.
func (g *RestartGuard) IsLong(d time.Duration) bool { return g.Enabled() && d > g.maxTTL }

// Connected handles the reply to the Check that starts a connection.
func (g *RestartGuard) Connected(state *RestartState) {
	if state != nil && state.Record.Unresolved() && g.OnUnresolved != nil {
		g.OnUnresolved()
	}
}

// ObserveVote notes the answer to an acquire. A client that has had one knows that the masters are not new.
func (g *RestartGuard) ObserveVote(v Vote) {
	if g != nil && v.Verdict != Unknown && !g.voted.Load() {
		g.voted.Store(true)
	}
}

// QuarantinePolicy returns how long a master without a record must be silent, and whether it may be new. If the guard is off, it
// is "".
func (g *RestartGuard) QuarantinePolicy() string {
	if g.voted.Load() {
		return g.oldPolicy
	}
	return g.newPolicy
}

// Record is what a master stores about itself, in one key that never expires:
//
//	ID                     the process with this id remembers all its locks
//	ID KIND SINCE LENGTH   it may have forgotten locks from before SINCE (µs by its own clock), so it is silent. If KIND
//	                       is "told", the others have said for how long: LENGTH in ms. Otherwise KIND and LENGTH are the
//	                       terms of the client that noticed it
type Record string

// IsNew reports whether the master is silent, and the client that noticed it had never met any master.
func (r Record) IsNew() bool { return strings.Contains(string(r), " new ") }

// Unresolved reports whether the master is silent, and nobody has told it yet for how long.
func (r Record) Unresolved() bool { return r.IsNew() || strings.Contains(string(r), " old ") }

// Votes reports whether there is a record and the master is not silent.
func (r Record) Votes() bool { return r != "" && !strings.Contains(string(r), " ") }

// Quarantine returns since when the master is silent, by its own clock, and for how long. If it is not silent, both are
// zero.
func (r Record) Quarantine() (since time.Time, length time.Duration) {
	fields := strings.Fields(string(r)) // ID KIND SINCE LENGTH
	if len(fields) != 4 {
		return time.Time{}, 0
	}
	µs, _ := strconv.ParseInt(fields[2], 10, 64) // only masters write it
	ms, _ := strconv.ParseInt(fields[3], 10, 64)
	return time.UnixMicro(µs), time.Duration(ms) * time.Millisecond
}

// RecordKey returns the key of the record for all names with this prefix. Clients with another prefix may use other
// masters.
func RecordKey(prefix string) string {
	prefix = cmp.Or(prefix, "redlock")
	k := Keys{Lock: prefix, tag: hashslot.Tag(prefix)}
	var key string
	k.derive(derived{&key, "node"})
	return key
}
