// Package simtest runs the real client in random schedules, over masters in memory. It checks what the design promises:
// I1 to I5, I7 to I10, and that a free lock goes to somebody who waits for it.
//
// One seed is one schedule. The schedule says what the callers of some clients do, which masters are killed, wiped or
// frozen, and which links are cut. It also says which clients are paused, killed, closed or deaf, and whose clocks are
// hours off. For each message, it says how long it takes, whether it is lost, and how late it may come. The same seed
// gives the same run, to the nanosecond. All this happens in a testing/synctest bubble.
//
// Options and faults are drawn in combination. A check exempts only what breaks an assumption of docs/guarantees.md: see
// assumptions.go.
//
//	make sim SEEDS=20000                                       # new schedules, a fifth for each kind
//	go test ./internal/testsupport/simtest -run Simulation/rw -seeds 1 -seed 42 -out /tmp   # one of them again
//	make mutants                                               # do the tests find faults?
//
// If a schedule fails, simtest looks for the shortest one that fails in the same way, and prints it as a timeline:
//
//	209.601345ms  c1 → n3  acquire h1 for ticket h1: granted, number 208891
//	209.847562ms  c1.1     has mutex a for 246.07538ms, token 208891
//
// c1.1 is the first caller of the first client, n3 is the third master, and h1 is the first holder id. Schedules that
// have found a fault are kept in testdata. They are kept as data, because a seed gives another schedule when Draw
// changes.
//
// Draw makes a Plan from a seed, and Run plays it. link, batch and ear are the network, and caller does the work.
// History records and checks, and Shrink looks for shorter plans.
package simtest
