// Package quorum runs lock operations on all nodes and decides them by majority. It knows only nodes, votes and
// holders, and nothing of Redis.
//
// An [Engine] sends each operation to the nodes in a round, and one function, decide, turns the votes into a
// [Decision]. [Engine.Acquire] either returns a [Claim], which can be extended and released, or rolls the attempt back.
// In the background, the engine retries unacknowledged releases and resolves the quarantines of restarted nodes.
//
// Labels such as I2 refer to the invariants in docs/guarantees.md.
package quorum
