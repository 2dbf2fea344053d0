/*
 * The restart guard: mutual exclusion (I1) on three masters that lose data. See "Restart guard" in docs/design/algorithm.md.
 *
 * The first violation of I1 is always an acquire that wins while another lease is valid. Two clients therefore suffice:
 * the holder acquires, extends, repairs and releases, and the rival only acquires.
 *
 * There are no message queues. A master may run the request of a client's current round at any time, repeatedly or
 * never, and the client may act on the votes at any later time. Requests of earlier rounds arrive as repairs.
 *
 * There is no clock either, so the result holds for all TTLs and delays. Only two deadlines of a client matter: that of
 * its lease, and the one that its current round would give it. Once they have passed, the client claims nothing, so the
 * model ends there. A duration, such as a TTL or a quarantine, is stored as the last of them that it is sure to reach:
 */
#define GONE  0 /* it has ended */
#define BRIEF 1 /* it may end at any moment */
#define LEASE 2 /* it lasts until the lease's deadline */
#define ROUND 3 /* it lasts until the deadline that the current round would give */

#include "common.pml"

/* The values of WITHOUT. Each rule is explained where it applies. */
mtype = {
	QUARANTINE, WAIT, ASK_QUORUM, INFORMED, HORIZON, INHERIT, FALLBACK, /* quarantines */
	ABSTAIN, CONFIRM, SAME_PROCESS, REAL_LOCK,                          /* rounds in flight */
	COPY, PASS_ON, COPY_COUNTS, PROLONG, TOMBSTONE,                     /* long locks */
	TWO_CLOCKS, BEHIND,                                                 /* clocks */
	LAG_WAIT, LAG_ABSTAIN, LAG_FALLBACK,                                /* failovers */
	LENGTHEN,                                                           /* clients that differ in WithMaxTTL */
	NEVER_NEW                                                           /* see lone.pml */
}

/* The values of KINDS: every round asks for a TTL within WithMaxTTL, for a longer one, or for either. */
mtype = { SHORT, LONG, ANY }

/* The values of FAULT. Those that begin with LATE are documented limits of the guard, and break I1. */
mtype = {
	FAILOVER,    /* a replica replaces a master, which keeps granting locks for a while */
	SHORT_WAIT,  /* a third client with too short a WithMaxTTL detects each loss, and another arrives during that wait */
	LATE_CLIENT, /* the same, but the other client may arrive afterwards */
	CLOCK_STEP,  /* a master boots with its clock behind, which is set before the master extends a lock */
	LATE_STEP,   /* the same, but the clock may be set afterwards */
	LATE_REPAIR  /* a repair in doubt arrives between a master's grant and its confirmation */
}

#define HOLDER 0
#define RIVAL  1

/* Each array holds a duration for each client, measured against that client's deadlines. */
typedef Master {
	byte lock[2];
	byte copy[2];       /* its copy of the client's long lock */
	byte horizon[2];    /* how long it reports that its short locks last */
	byte index[2];      /* the client's entry in its index of long locks */
	byte quarantine[2]; /* how long it must not vote, as far as the resolver has learned */
	byte incoming[2];   /* a copy that the resolver has read elsewhere, and not yet stored here */
	byte lost[2];       /* how long a lock can last that was granted before the loss */
	byte oldLock[2];    /* the lock on the server that it has replaced */
	byte unasked;       /* the masters that the resolver has yet to ask */
	bool unresolved;    /* it has lost data, and the end of its quarantine is not yet known */
	bool firstSecond;   /* the loss is less than a second (MaxRoundSpan) old */
	bool clockBehind;   /* its clock is going to jump forward */
	bool oldAlive;      /* the server that it has replaced still grants locks */
	bool shortWait;     /* its record has a WithMaxTTL that is shorter than the TTLs of the holder and the rival */
	bool unnoticed;     /* only the client with that setting has reached it since the loss */
}

mtype = { idle, acquire, extension, confirmation, release }

typedef Client {
	mtype round = idle;
	bool holds;      /* it has a valid lease */
	bool isLong;     /* the round asks for a long TTL */
	bool slow;       /* the round has lasted over a second */
	byte lostDuring; /* the masters that have lost data during the round, until it is slow */
	byte votes;      /* the masters that have granted the round */
	byte confirmers; /* the servers that may confirm it */
}

Master masters[3];
Client clients[2];

#define holder clients[HOLDER]
#define rival  clients[RIVAL]
#define IN_ROUND(c) (clients[c].round != idle && clients[c].round != release)

mtype = { Holder, Rival }
#define NAME(c) (c == HOLDER -> Holder : Rival) /* in a counterexample */

/* ---- A master answers requests ---- */

/* Rule QUARANTINE: a master that has lost data grants no acquire until the locks that it may have lost have ended. */
#define QUARANTINED(m) \
	(RULE(QUARANTINE) && (masters[m].unresolved || masters[m].quarantine[HOLDER] || masters[m].quarantine[RIVAL]))

/*
 * Rule ABSTAIN: in its first second after a loss, a master does not count in extensions. The rival may still count a
 * grant that the master has lost, and a repair may have put the holder's lock in its place.
 *
 * Rule LAG_ABSTAIN: after a failover, that second begins only when the old server has stopped. Until then, the holder's
 * lock can expire there, and the rival can get it.
 *
 * The last line is no rule, but the assumption that a master's clock does not jump after it has extended a lock.
 */
#define MAY_COUNT (!(RULE(ABSTAIN) && me.firstSecond) && \
	!(RULE(LAG_ABSTAIN) && me.oldAlive) && \
	(!me.clockBehind || FAULT == LATE_STEP))

/* The client's round is of this kind, and running its request here would change something. */
#define REQUESTED(c, kind) (clients[c].round == kind && !(HAS(clients[c].votes, ME) && me.lock[c] == ROUND))

#define GRANTS_ACQUIRE(c)   (REQUESTED(c, acquire) && !QUARANTINED(ME) && !me.lock[1 - c] && !me.copy[1 - c])
#define GRANTS_EXTENSION(c) (REQUESTED(c, extension) && MAY_COUNT && me.lock[c])

/* A master replies with a copy only if nobody has the lock there, and its quarantine is resolved. */
#define HAS_ONLY_COPY(c) (me.copy[c] && !me.lock[HOLDER] && !me.lock[RIVAL] && !me.unresolved)

/*
 * Rule REAL_LOCK: only the lock confirms a slow round. A copy does not show that the master had the lock all along: it
 * may have been flushed, granted the lock to another client, and only then received the copy.
 */
#define GRANTS_CONFIRMATION(c) (REQUESTED(c, confirmation) && MAY_COUNT && HAS(clients[c].confirmers, ME) && \
	(me.lock[c] || !RULE(REAL_LOCK) && HAS_ONLY_COPY(c)))

#define GRANTS(c) (GRANTS_ACQUIRE(c) || GRANTS_EXTENSION(c) || GRANTS_CONFIRMATION(c))

/* grant sets or extends the lock, and records its end for masters that lose their data later. */
inline grant(c) {
	me.lock[c] = ROUND;
	if
	:: clients[c].isLong -> me.index[c] = ROUND
	:: else              -> me.horizon[c] = ROUND
	fi;
	ADD(clients[c].votes, ME);
	ADD(clients[c].confirmers, ME);
	printf("%c grants %e's %e\n", LETTER(ME), NAME(c), clients[c].round)
}

/* Rule COPY_COUNTS: a copy counts in its holder's extension. Otherwise a rolling restart would end a long lease. */
#define EXTENDS_COPY (RULE(COPY_COUNTS) && holder.round == extension && MAY_COUNT && HAS_ONLY_COPY(HOLDER))

inline extendCopy() {
	/* Rule PROLONG: a copy that counts must last as long as the extended lease. */
	if
	:: RULE(PROLONG) -> me.copy[HOLDER] = ROUND
	:: else
	fi;
	me.index[HOLDER] = me.copy[HOLDER];
	ADD(holder.votes, ME);
	printf("%c grants Holder's extension for its copy\n", LETTER(ME))
}

/*
 * A repair may arrive at any time, and is no vote. A connection keeps its calls in order, so none arrives between a
 * master's grant and its confirmation, unless it was in doubt.
 */
#define ACCEPTS_REPAIR (holder.holds && !me.lock[HOLDER] && !me.lock[RIVAL] && \
	(!HAS(holder.confirmers, ME) || FAULT == LATE_REPAIR))

#define HAS_RELEASED (holder.round == release && HAS(holder.votes, ME))

inline releaseLock() {
	me.lock[HOLDER] = GONE; me.copy[HOLDER] = GONE; me.index[HOLDER] = GONE;
	ADD(holder.votes, ME);
	printf("%c releases Holder's lock\n", LETTER(ME))
}

/* ---- A master loses its data ---- */

inline erase(c) {
	me.lock[c] = GONE; me.copy[c] = GONE; me.horizon[c] = GONE; me.index[c] = GONE; me.quarantine[c] = GONE
}

/* noteLoss records that every grant to the client so far may be lost. */
inline noteLoss(c) {
	me.lost[c] = (IN_ROUND(c) -> ROUND : (clients[c].holds -> LEASE : GONE));
	if
	:: IN_ROUND(c) && !clients[c].slow -> ADD(clients[c].lostDuring, ME)
	:: else
	fi
}

inline forget(c) {
	erase(c); noteLoss(c);
	me.incoming[c] = GONE /* the record changes, which voids what a resolver has learned so far */
}

inline restart() {
	printf("%c restarts\n", LETTER(ME));
	/*
	 * Rule SAME_PROCESS: only the server process that has granted a slow round can confirm it. A new one may have the
	 * lock from a file or a repair, although it was free in between.
	 */
	if
	:: RULE(SAME_PROCESS) -> REMOVE(holder.confirmers, ME); REMOVE(rival.confirmers, ME)
	:: else
	fi;
	if
	:: true /* it is empty */
	:: holder.holds                   -> me.lock[HOLDER] = BRIEF; printf("  from a file with Holder's lock\n")
	:: holder.holds && KINDS != SHORT -> me.copy[HOLDER] = BRIEF; printf("  from a file with Holder's copy\n")
	:: FAULT == CLOCK_STEP || FAULT == LATE_STEP -> me.clockBehind = true; printf("  with its clock behind\n")
	fi
}

inline loseData() {
	losses++;
	forget(HOLDER); forget(RIVAL);
	me.unresolved = true; me.firstSecond = true; me.unasked = ALL_MASTERS & ~ONLY(ME);
	me.shortWait = (FAULT == SHORT_WAIT || FAULT == LATE_CLIENT); me.unnoticed = me.shortWait
}

inline flushOrRestart() {
	loseData();
	if
	:: printf("%c is flushed\n", LETTER(ME))
	:: restart()
	fi
}

/* ---- A failover: the old server and the new one are both alive ---- */

/*
 * Each request may reach either server, and the reply counts as the master's vote. The old one has no quarantine, and
 * no resolver asks it. It stops within the guard's lag, which is longer than a second.
 */
#define OLD (ME + 3) /* the old server, in a set */

#define MAY_FAIL_OVER (FAULT == FAILOVER && !me.oldAlive && !QUARANTINED(ME))

inline leaveOnOld(c) {
	me.oldLock[c] = me.lock[c];
	if
	:: HAS(clients[c].confirmers, ME) -> REMOVE(clients[c].confirmers, ME); ADD(clients[c].confirmers, OLD)
	:: else
	fi
}

inline failOver() {
	leaveOnOld(HOLDER); leaveOnOld(RIVAL);
	loseData();
	me.oldAlive = true;
	printf("%c fails over\n", LETTER(ME));
	if
	:: true /* the replica lacks the locks */
	:: me.oldLock[HOLDER] -> me.lock[HOLDER] = BRIEF; printf("  to a replica with Holder's lock\n")
	fi
}

#define OLD_GRANTS(c) (me.oldAlive && ( \
	clients[c].round == acquire && !me.oldLock[1 - c] || \
	clients[c].round == extension && me.oldLock[c] || \
	clients[c].round == confirmation && me.oldLock[c] && HAS(clients[c].confirmers, OLD)))

inline grantOnOld(c) {
	me.oldLock[c] = ROUND;
	ADD(clients[c].votes, ME);
	ADD(clients[c].confirmers, OLD);
	printf("the old %c grants %e's %e\n", LETTER(ME), NAME(c), clients[c].round)
}

#define OLD_ACCEPTS_REPAIR (me.oldAlive && holder.holds && !me.oldLock[HOLDER] && !me.oldLock[RIVAL])

/* The guard dates the loss from this moment, at the earliest. */
inline stopOld() {
	me.oldAlive = false; me.oldLock[HOLDER] = GONE; me.oldLock[RIVAL] = GONE;
	REMOVE(holder.confirmers, OLD); REMOVE(rival.confirmers, OLD);
	noteLoss(HOLDER); noteLoss(RIVAL);
	me.firstSecond = true;
	printf("the old %c stops\n", LETTER(ME))
}

/* ---- Time passes ---- */

/* A round that was under way at this master's loss has now lasted over a second. */
inline becomeSlow(c) {
	if
	:: HAS(clients[c].lostDuring, ME) -> clients[c].slow = true; clients[c].lostDuring = EMPTY
	:: else
	fi
}

inline endFirstSecond() {
	me.firstSecond = false;
	becomeSlow(HOLDER); becomeSlow(RIVAL);
	printf("%c's loss is a second old\n", LETTER(ME))
}

/* The clock jumps forward, so everything that it measures ends at once. */
inline setClock() {
	me.clockBehind = false;
	erase(HOLDER); erase(RIVAL);
	/*
	 * Rule TWO_CLOCKS: a client's clock also measures the age of an unresolved quarantine, so the jump does not count.
	 */
	if
	:: RULE(TWO_CLOCKS)
	:: else -> me.firstSecond = false; me.lost[HOLDER] = GONE; me.lost[RIVAL] = GONE
	fi;
	printf("%c's clock is set\n", LETTER(ME))
}

/* ---- A client, the resolver, determines when a master's quarantine ends ---- */

/*
 * Rule WAIT: the other masters are not asked in the first second. A round that this master has granted may not have
 * reached them yet. If it reaches them after that second, it is slow, and needs confirmation.
 *
 * Rule LAG_WAIT: after a failover, that second begins only when the old server has stopped. Until then, it can grant
 * rounds that begin after the others have replied.
 *
 * Rule BEHIND: their replies do not resolve the quarantine of a master whose clock is behind. The master measures a
 * resolved quarantine alone, so setting its clock would end it.
 *
 * Rule INFORMED: a master whose own quarantine is unresolved does not count. It does not know what it has lost.
 */
#define MAY_ASK(m) (HAS(me.unasked, m) && \
	!(RULE(WAIT) && me.firstSecond) && \
	!(RULE(LAG_WAIT) && me.oldAlive) && \
	!(RULE(BEHIND) && me.clockBehind) && \
	!(RULE(INFORMED) && masters[m].unresolved))

inline learn(m, c) {
	/* Rule HORIZON: the quarantine lasts until the other masters' last short lock ends. */
	if
	:: RULE(HORIZON) -> me.quarantine[c] = MAX(me.quarantine[c], masters[m].horizon[c])
	:: else
	fi;
	/* Rule INHERIT: it also lasts until their own quarantines end, which stand for locks that they have lost. */
	if
	:: RULE(INHERIT) -> me.quarantine[c] = MAX(me.quarantine[c], masters[m].quarantine[c])
	:: else
	fi;
	/* Rule COPY: a long lock does not prolong the quarantine, so it is copied to this master instead. */
	if
	:: RULE(COPY) -> me.incoming[c] = MAX(me.incoming[c], masters[m].index[c])
	:: else
	fi
}

inline ask(m) {
	learn(m, HOLDER); learn(m, RIVAL);
	/* Rule ASK_QUORUM: both other masters must reply, as a lost lock may be on either of them. */
	if
	:: RULE(ASK_QUORUM) -> REMOVE(me.unasked, m)
	:: else             -> me.unasked = EMPTY
	fi;
	printf("%c's resolver asks %c\n", LETTER(ME), LETTER(m))
}

/*
 * Rule FALLBACK: without these replies, the quarantine lasts WithMaxTTL, which outlasts every short lock from before
 * the loss. The model assumes that a clock is set within that time. It also lets this wait outlast long locks, for
 * which the library instead assumes that a master with the lock replies: see assumption 7 in docs/guarantees.md.
 *
 * Rule LAG_FALLBACK: after a failover, this wait begins only when the old server has stopped.
 */
#define WAITED_MAX_TTL (!me.firstSecond && !me.clockBehind && \
	!(RULE(LAG_FALLBACK) && me.oldAlive) && \
	!(RULE(FALLBACK) && !SHORT_WAIT_ENDS && (me.lost[HOLDER] || me.lost[RIVAL])))

/* A wait that is too short ends regardless of the lost locks. */
#define SHORT_WAIT_ENDS (me.shortWait && (!me.unnoticed || FAULT == LATE_CLIENT))

/* Rule LENGTHEN: a client that finds an unresolved quarantine raises the WithMaxTTL in the record to its own. */
inline notice() {
	me.unnoticed = false;
	if
	:: RULE(LENGTHEN) -> me.shortWait = false
	:: else
	fi;
	printf("a client with the longer WithMaxTTL finds %c's quarantine\n", LETTER(ME))
}

/* lone.pml has its own condition. */
#ifndef MAY_SKIP_FALLBACK
#define MAY_SKIP_FALLBACK (me.unasked == EMPTY)
#endif

inline storeCopy(c) {
	me.copy[c] = MAX(me.copy[c], me.incoming[c]);
	/* Rule PASS_ON: a copy is indexed like a lock. After a rolling restart, only copies are left to copy from. */
	if
	:: RULE(PASS_ON) -> me.index[c] = MAX(me.index[c], me.incoming[c])
	:: else
	fi;
	me.incoming[c] = GONE; me.lost[c] = GONE
}

inline resolve() {
	/* Rule TOMBSTONE: a release leaves a tombstone, which rejects a copy that was read before the release. */
	if
	:: RULE(TOMBSTONE) && HAS_RELEASED -> me.incoming[HOLDER] = GONE
	:: else
	fi;
	storeCopy(HOLDER); storeCopy(RIVAL);
	me.unresolved = false; me.unasked = EMPTY; me.shortWait = false; me.unnoticed = false;
	printf("%c's quarantine is resolved\n", LETTER(ME))
}

/* ---- Everything that can happen to a master ---- */

active [MASTERS] proctype master() {
	do
	:: d_step { GRANTS(HOLDER) -> grant(HOLDER) }
	:: d_step { GRANTS(RIVAL)  -> grant(RIVAL) }
	:: d_step { EXTENDS_COPY   -> extendCopy() }
	:: d_step { ACCEPTS_REPAIR -> me.lock[HOLDER] = BRIEF; printf("%c gets a repair of Holder's lock\n", LETTER(ME)) }
	:: d_step { holder.round == release && !HAS_RELEASED -> releaseLock() }

	:: atomic { MAY_LOSE_DATA && holder.round != release -> flushOrRestart() }
	:: atomic { MAY_LOSE_DATA && holder.round != release && MAY_FAIL_OVER -> failOver() }

	:: d_step { OLD_GRANTS(HOLDER) -> grantOnOld(HOLDER) }
	:: d_step { OLD_GRANTS(RIVAL)  -> grantOnOld(RIVAL) }
	:: d_step { OLD_ACCEPTS_REPAIR -> me.oldLock[HOLDER] = BRIEF; printf("the old %c gets a repair\n", LETTER(ME)) }
	:: d_step { me.oldLock[HOLDER] == BRIEF -> me.oldLock[HOLDER] = GONE; printf("the old %c's lock expires\n", LETTER(ME)) }
	:: d_step { me.oldAlive && !me.firstSecond -> stopOld() }

	:: d_step { me.lock[HOLDER] == BRIEF -> me.lock[HOLDER] = GONE; printf("%c's lock expires\n", LETTER(ME)) }
	:: d_step { me.copy[HOLDER] == BRIEF -> me.copy[HOLDER] = GONE; printf("%c's copy expires\n", LETTER(ME)) }
	:: d_step { me.firstSecond -> endFirstSecond() }
	:: d_step { me.clockBehind -> setClock() }

	:: d_step { me.unnoticed -> notice() }
	:: d_step { MAY_ASK(OTHER(1)) -> ask(OTHER(1)) }
	:: d_step { MAY_ASK(OTHER(2)) -> ask(OTHER(2)) }
	:: d_step { me.unresolved && (MAY_SKIP_FALLBACK || WAITED_MAX_TTL) -> resolve() }
	od
}

/* ---- The clients ---- */

inline startRound(c, kind) {
	clients[c].round = kind;
	if
	:: KINDS != LONG  -> printf("%e starts an %e\n", NAME(c), clients[c].round)
	:: KINDS != SHORT -> clients[c].isLong = true; printf("%e starts a long %e\n", NAME(c), clients[c].round)
	fi
}

#define GRANTED(c) (IN_ROUND(c) && IS_QUORUM(clients[c].votes))

/*
 * Rule CONFIRM: a round that has lasted over a second wins only if a quorum grants it again. In that time, a master can
 * grant it, lose the grant and finish its quarantine before the other masters have seen the round.
 */
#define MUST_CONFIRM(c) (RULE(CONFIRM) && clients[c].slow && clients[c].round != confirmation)
#define WINS(c)         (GRANTED(c) && !MUST_CONFIRM(c))

inline startConfirmation(c) {
	clients[c].round = confirmation; clients[c].votes = EMPTY;
	printf("%e's round was slow, so it starts a confirmation\n", NAME(c))
}

/*
 * When the holder's round ends, the durations are measured anew. One that reaches the round's deadline also reaches
 * that of the lease. If the round is won, the lease's deadline moves, and one that reached only the old deadline is
 * brief.
 */
#define REMEASURE(d, won) d = (d == ROUND -> LEASE : (d == LEASE && won -> BRIEF : d))

/* For a quarantine, the worst case is that it ends as soon as it may, so only that case is explored. */
#define REMEASURE_OR_END(d, won) REMEASURE(d, won); d = (d == BRIEF -> GONE : d)

inline remeasure(m, won) {
	REMEASURE(masters[m].lock[HOLDER], won);
	REMEASURE(masters[m].oldLock[HOLDER], won);
	REMEASURE(masters[m].copy[HOLDER], won);
	REMEASURE(masters[m].index[HOLDER], won);
	REMEASURE(masters[m].incoming[HOLDER], won);
	REMEASURE_OR_END(masters[m].horizon[HOLDER], won);
	REMEASURE_OR_END(masters[m].quarantine[HOLDER], won);
	REMEASURE_OR_END(masters[m].lost[HOLDER], won)
}

inline endRound(won) {
	remeasure(0, won); remeasure(1, won); remeasure(2, won);
	holder.round = idle; holder.isLong = false; holder.slow = false;
	holder.lostDuring = EMPTY; holder.votes = EMPTY; holder.confirmers = EMPTY
}

active proctype holderClient() {
	do
	:: atomic { holder.round == idle -> startRound(HOLDER, (holder.holds -> extension : acquire)) }
	:: d_step { GRANTED(HOLDER) && MUST_CONFIRM(HOLDER) -> startConfirmation(HOLDER) }
	:: d_step { WINS(HOLDER) -> endRound(true); holder.holds = true; printf("Holder wins its round\n") }
	:: d_step { IN_ROUND(HOLDER) && holder.holds -> endRound(false); printf("Holder gives up its round\n") }
	:: d_step { holder.round == idle && holder.holds && rival.round == idle ->
		holder.holds = false; holder.round = release; printf("Holder starts a release\n")
	}
	od
}

active proctype rivalClient() {
	do
	:: atomic { rival.round == idle -> startRound(RIVAL, acquire) }
	:: d_step { GRANTED(RIVAL) && MUST_CONFIRM(RIVAL) -> startConfirmation(RIVAL) }
	od
}

/* ---- What must never happen ---- */

/* The master would count in an extension at any time of the lease, or is quarantined. */
#define KEEPS_LEASE(m) \
	(masters[m].lock[HOLDER] >= LEASE || RULE(COPY_COUNTS) && masters[m].copy[HOLDER] >= LEASE || QUARANTINED(m))

#define COPY_REMAINS(m) (holder.round == release && HAS(holder.votes, m) && masters[m].copy[HOLDER])

active proctype properties() {
	if
	:: d_step { holder.holds && WINS(RIVAL) ->
		printf("VIOLATION: Rival wins while Holder's lease is valid\n"); assert(false)
	}
	:: d_step { holder.holds && KINDS == LONG && KEEPS_LEASE(0) + KEEPS_LEASE(1) + KEEPS_LEASE(2) < 2 ->
		printf("VIOLATION: a quorum votes without the long lease\n"); assert(false)
	}
	:: d_step { COPY_REMAINS(0) || COPY_REMAINS(1) || COPY_REMAINS(2) ->
		printf("VIOLATION: a copy undoes the release\n"); assert(false)
	}
	fi
}
