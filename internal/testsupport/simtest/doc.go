// Package simtest runs the real client against in-memory masters in a deterministic simulation. It checks liveness and
// the invariants I1 to I5 and I7 to I11.
//
// [Generate] turns a seed into a [Plan]: the callers' tasks, the options and clocks, and the faults of masters, links
// and clients. The seed also fixes the delay and loss of each message. [Run] executes the plan in virtual time and
// returns a [History] with any violations. The checks exempt only what violates an assumption of docs/guarantees.md
// or reaches a limit of that page; see assumptions.go.
//
// Clients are built as in production, so those with one or two guarded masters check them while idle. Half of the plans
// also use the roster, and one in 40 overloads its masters. One in 5 reclaims locks from restarted masters, and half of
// those cut holders off across the restart and end with a switchover.
//
//	make sim SEEDS=20000    # new schedules, a fifth of each kind
//	make sim SIMFLAGS=-all  # continue after a failing schedule
//	make mutants            # check that the tests detect injected bugs
//	go test ./internal/testsupport/simtest -run Simulation/rw -seeds 1 -seed 42 -out /tmp  # replay one schedule
//
// A failing plan is minimized by [Shrink] and printed as a timeline:
//
//	209.601345ms  c1 → n3  acquire h1 for ticket h1: granted, number 208891
//	209.847562ms  c1.1     has mutex a for 246.07538ms, token 208891
//
// Here c1.1 is the first caller of the first client, n3 the third master, and h1 the first holder ID. Plans that have
// exposed a bug are kept in testdata as JSON, because a change to Generate changes the plan of a seed.
package simtest
