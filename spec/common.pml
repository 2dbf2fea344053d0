/*
 * Definitions that all models use. docs/design/model.md explains how to run them.
 *
 * ./run defines these for each case:
 *
 *   LOSSES   how many times masters may lose their data, in total
 *   KINDS    the kinds of locks; each model lists its own
 *   FAULT    an additional fault, or NONE
 *   WITHOUT  the rule to switch off, or NONE
 */
#define NONE 0

/* RULE(name) is true unless this case switches the rule off. */
#define RULE(name) (WITHOUT != name)

#ifndef MASTERS
#define MASTERS 3 /* or 1 */
#endif

/* A set of masters or clients is a byte with one bit for each member. */
#define EMPTY          0
#define ALL_MASTERS    ((1 << MASTERS) - 1)
#define ONLY(i)        (1 << (i))
#define HAS(set, i)    ((set) >> (i) & 1)
#define ADD(set, i)    set = set | ONLY(i)
#define REMOVE(set, i) set = set & ~ONLY(i)
#define IS_QUORUM(set) (HAS(set, 0) + HAS(set, 1) + HAS(set, 2) > MASTERS / 2)

#define MAX(x, y) ((x) > (y) -> (x) : (y))

/* The masters are the first processes. In their code, ME is the index of the one that runs it. */
#define ME        _pid
#define me        masters[ME]
#define OTHER(n)  ((ME + n) % 3)
#define LETTER(m) ('A' + m) /* its name in a counterexample */

/* The masters are alike, so it suffices to let A have the first loss, A or B the second, and so on. */
byte losses;
#define MAY_LOSE_DATA (losses < LOSSES && ME <= losses)
