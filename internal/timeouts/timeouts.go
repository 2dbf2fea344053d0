// Package timeouts names the durations that are derived from the node timeout. One that must equal another is defined
// as that one, and the tests check the inequalities between the rest.
package timeouts

import "time"

// A Multiple is a duration in tenths of the node timeout.
type Multiple int64

// Of returns the duration for a node timeout of up to ten years.
func (m Multiple) Of(nodeTimeout time.Duration) time.Duration {
	whole, tenths := m/Round, m%Round // separate, or the product could overflow
	return time.Duration(whole)*nodeTimeout + time.Duration(tenths)*nodeTimeout/time.Duration(Round)
}

// Rounds.
const (
	// Round is how long a round normally waits for replies: the node timeout itself.
	Round Multiple = 10
	// LongRound applies to a round that waits for a login, or lacks a quorum during congestion.
	LongRound = 4 * Round
	// LateReply bounds every wait for a late reply, by a renewal or by a connection. No round lasts longer.
	LateReply = 8 * Round
	// Attempt covers a round and its repetition on a fresh connection.
	Attempt = 2 * Round
	// Split is how long a try repeats a split vote, besides its round trips. It outlasts the grants of a live rival.
	Split = Attempt
)

// Connections.
const (
	// Connect is how long calls wait for a login. They fail before their round does, so that it can name the cause.
	Connect = LongRound - Round/2
	// Login allows one node timeout for each step. The login goes on after its calls have failed, to serve later ones.
	Login = 8 * Round
	// NextAddress is the longest wait before another address of a name is dialed, so that several fit in one dial timeout.
	NextAddress = Round / 5
	// ScanDial is what a scan allows for discovery, connecting and TLS.
	ScanDial = 4 * Round
	// ScriptReload is how long commands carry their source after NOSCRIPT: until the rounds in flight were repeated.
	ScriptReload = Attempt
	// Contest is how long a server keeps voting under its old address. Every round in which it has voted must be over
	// by then, or it could vote twice (I1).
	Contest = LateReply
	// PatienceHalfLife is the time in which a slow reply loses half of its weight. Later replies must not replace it
	// sooner: those of a pipeline arrive together, and only the first shows the wait.
	PatienceHalfLife = 2 * Round
)

// Clusters.
const (
	// ClusterProbe limits the visit of all shards. It ends before the round does, so that the error can name the shard.
	ClusterProbe = LongRound - Round
	// Redirect limits a pipeline of redirected calls, for which go-redis may have to log in to two servers.
	Redirect = LongRound
	// SlowLogin is how long a login runs before the slot map is reloaded, in case its server was replaced.
	SlowLogin = Round / 5
	// SlotMap is how long calls wait for that map after the login has failed. go-redis may be asking a server that hangs.
	SlotMap = Round / 2
	// IdleShard is the least time for which a shard is kept after its last call, so that no round still waits for it.
	IdleShard = LateReply
	// WrappedRenewal is the target for a renewal through a user's client, where it first waits for the pipeline in flight.
	WrappedRenewal = 2 * Round
	// PendingRelease is how long later acquires are expected to overtake a release. Through go-redis, it can wait for
	// the pipeline in flight, for a login, and for its own pipeline.
	PendingRelease = LateReply + Connect + LateReply
	// ShortHandshake limits a TLS handshake while another server could supply the slot map. TLS 1.2 takes two round trips.
	ShortHandshake = 2 * Round
)

// LongHandshake returns the limit for all other TLS handshakes with a cluster. It is at least go-redis's default.
func LongHandshake(nodeTimeout time.Duration) time.Duration { return max(5*time.Second, nodeTimeout) }

// Backpressure.
const (
	// Congestion is how long a slow answer lengthens rounds. The next answer may take as long to arrive.
	Congestion = LongRound
	// EarlyCancel is the wait below which a cancellation shows no overload, as any burst queues for a few round trips.
	EarlyCancel = Round / 2
	// SameFailure is the time within which operations that fail for one cause report it.
	SameFailure = Round / 10
)

// Shutdown.
const (
	// Close is the timeout of Client.Close. It lets a release be repeated.
	Close = Attempt
	// Drain is how long a shutdown waits for operations in flight, which may need a login.
	Drain = LongRound
	// LastCard is how long it waits for a short-lived client to store its card. It does not wait out a hung master.
	LastCard = Round / 5
)
