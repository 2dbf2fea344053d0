/*
 * Reclaiming locks from a lone master without the restart guard. See "Reclaiming locks" in docs/design/algorithm.md.
 *
 * Three clients take the lock once each. With one master, an operation is a single step. The model has no clock: instead,
 * a grace period lasts until every holder has logged in, which is what the library assumes of its one second.
 */
#define MASTERS 1
#include "common.pml"

/* The values of WITHOUT. Each rule is explained where it applies. */
mtype = { GRACE, RESTORE, EXTEND, UNDRAWN, HIGHER, MARK, GRANTOR, ASK, DOUBT }

/* The values of KINDS. With READERS, the first two clients are readers, and the third is a writer. */
mtype = { EXCLUSIVE, READERS }

/*
 * The values of FAULT. With LATE, the grace period can end before a holder has logged in. A rival can then get the lock,
 * so the model checks only that the holder learns of it at its login or release. Before that, the master restarts again only
 * with an exclusive lock whose rival has left and whose token is saved. With LATE_RESTART, it can restart at any time.
 */
mtype = { LATE, LATE_RESTART }

#define CLIENTS 3
#define RIVALS(c) (KINDS == READERS && (c) < 2 -> ONLY(2) : ((1 << CLIENTS) - 1) & ~ONLY(c))

typedef Data {
	byte locks;   /* the clients whose lock it has */
	byte counter; /* the fence counter */
}

Data data;
Data file;       /* from which the master can restart */
byte outdated;   /* the locks that lack their last extension, and so can expire before their lease */
byte mark;       /* the counter as the last reclaim has left it */
byte recent;     /* by the clocks, this process may have drawn any number from this one on */
bool restartedEmpty = true;
bool inGrace;

byte drawn;      /* the highest number so far. Numbers follow the clock, so they increase even if the counter is lost */
byte tokens[CLIENTS];
byte holders;    /* the clients whose lease is valid */
byte absent;     /* the holders that have not logged in to this process */
byte displaced;  /* the holders whose lock a rival has had */
byte repeating;  /* the former holders whose release was executed, but who have not received its reply */

/* ---- The master ---- */

#define MAY_ERASE_RIVAL (displaced == EMPTY || FAULT == LATE_RESTART)
#define RIVAL_IS_SAVED (KINDS == EXCLUSIVE && holders == displaced && file.counter == data.counter && file.locks == data.locks)

inline restart() {
	losses++;
	if
	:: MAY_ERASE_RIVAL -> data.locks = EMPTY; data.counter = 0; restartedEmpty = true; printf("the master restarts empty\n")
	:: file.counter > 0 ->
		data.locks = file.locks; data.counter = file.counter; restartedEmpty = false;
		printf("the master restarts from its file\n")
	fi;
	if /* the clocks can differ by more than the age of earlier numbers */
	:: recent = drawn + 1
	:: recent = 1
	fi;
	outdated = data.locks; mark = 0; absent = holders;
	/* Rule GRACE: no acquire is sent to a new process until the holders have had time to log in. */
	inGrace = RULE(GRACE)
}

active proctype master() {
	do
	:: atomic { losses < LOSSES && (MAY_ERASE_RIVAL || RIVAL_IS_SAVED) -> restart() }
	:: d_step { file.locks = data.locks; file.counter = data.counter; printf("the master saves its file\n") }
	:: d_step { inGrace && ((absent | repeating) == EMPTY || FAULT != NONE) -> inGrace = false; printf("the grace period ends\n") }
	od
}

/* ---- The clients ---- */

#define ID (_pid - 1) /* the clients are the processes after the master */

inline acquire() {
	drawn++; tokens[ID] = drawn; data.counter = drawn;
	ADD(data.locks, ID); ADD(holders, ID);
	printf("client %d acquires\n", ID);
	/* Rule GRANTOR: a lock is not reclaimed from the process that has granted it, even if its acquire caused the login. */
	absent = (RULE(GRANTOR) || losses == 0 -> absent : absent | ONLY(ID));
	displaced = displaced | holders & RIVALS(ID);
	if
	:: displaced != EMPTY && FAULT == NONE -> printf("VIOLATION: a rival wins while a lease is valid\n"); assert(false)
	:: else
	fi
}

inline endLease() { REMOVE(holders, ID); REMOVE(absent, ID); REMOVE(displaced, ID); REMOVE(data.locks, ID) }

/*
 * Rule UNDRAWN: a missing lock is restored only if this process cannot have drawn the counter's number. Otherwise a
 * rival may have had the lock and released it.
 *
 * Rule HIGHER: nor is an exclusive lock restored if the counter has a later token, however old that is.
 *
 * Rule MARK: a number that a reclaim has stored was not drawn here, so it does not count against other holders.
 */
#define IS_OVERTAKEN (RULE(HIGHER) && !(KINDS == READERS && ID < 2) && data.counter > tokens[ID])
#define MAY_RESTORE ((!RULE(UNDRAWN) || data.counter < recent) && !IS_OVERTAKEN || data.counter == tokens[ID] || \
	RULE(MARK) && data.counter == mark)
#define WOULD_RESTORE (MAY_RESTORE && (data.locks & RIVALS(ID)) == EMPTY)

inline checkKept() {
	if
	:: HAS(displaced, ID) -> printf("VIOLATION: the holder does not learn that a rival has had the lock\n"); assert(false)
	:: else
	fi
}

inline checkLost() {
	if /* a file can have the lock or counter of a predecessor, which ends the lease */
	:: restartedEmpty && FAULT == NONE -> printf("VIOLATION: an empty restart ends a lease\n"); assert(false)
	:: else
	fi
}

/* Rule RESTORE: a holder's first call to a new process restores its lock. If that is refused, the lease ends. */
inline reclaim() {
	REMOVE(absent, ID);
	if
	:: !RULE(RESTORE)
	:: RULE(RESTORE) && (HAS(data.locks, ID) || WOULD_RESTORE) ->
		printf("client %d reclaims its lock\n", ID);
		if
		:: MAY_RESTORE -> data.counter = MAX(data.counter, tokens[ID]); mark = data.counter
		:: else
		fi;
		ADD(data.locks, ID);
		/* Rule EXTEND: a reclaim also extends a lock that is present, as the file may lack the last extension. */
		outdated = (RULE(EXTEND) -> outdated & ~ONLY(ID) : outdated);
		checkKept()
	:: else -> printf("client %d's reclaim is refused\n", ID); checkLost(); endLease()
	fi
}

/* Rule ASK: if a release precedes the reclaim and finds no lock, that is a loss only if the reclaim would be refused. */
inline releaseLate() {
	printf("client %d releases before it has reclaimed\n", ID);
	if
	:: HAS(data.locks, ID) || RULE(ASK) && WOULD_RESTORE -> checkKept()
	:: else -> checkLost()
	fi;
	endLease()
}

/*
 * Rule DOUBT: in the grace period, the repetition of an unanswered release proves no loss. The former process may have
 * executed the release, and then granted the lock to a successor. The model leaves out a release that has not arrived: it
 * can then hide a rival from before the restart, as docs/guarantees.md says.
 */
inline repeatRelease() {
	printf("client %d repeats its release\n", ID);
	if
	:: inGrace && !RULE(DOUBT) && !HAS(data.locks, ID) && !WOULD_RESTORE ->
		printf("VIOLATION: a successor is taken for a rival\n"); assert(false)
	:: else
	fi;
	REMOVE(repeating, ID); REMOVE(data.locks, ID)
}

active [CLIENTS] proctype client() {
	do
	:: d_step { tokens[ID] == 0 && !inGrace && (data.locks & RIVALS(ID)) == EMPTY -> acquire() }
	:: d_step { HAS(absent, ID) -> reclaim() }
	:: d_step { HAS(absent, ID) -> releaseLate() }
	:: d_step { HAS(holders, ID) -> endLease(); printf("client %d's lease ends\n", ID) }
	:: d_step { HAS(holders & ~absent, ID) ->
		endLease(); ADD(repeating, ID); printf("client %d releases, and the reply is lost\n", ID)
	}
	:: d_step { HAS(repeating, ID) -> repeatRelease() }
	:: d_step { HAS(outdated, ID) ->
		REMOVE(outdated, ID); REMOVE(data.locks, ID); printf("client %d's outdated lock expires\n", ID)
	}
	od
}
