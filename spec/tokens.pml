/*
 * Fencing tokens (I3) on three masters that lose data. See "Fencing tokens" in docs/design/algorithm.md.
 *
 * Two clients make one attempt each. Requests arrive as in guard.pml, whose rules this model takes for granted. Tokens
 * depend on clocks, so it has one, which ticks every half second.
 */
#include "common.pml"

/* The values of WITHOUT. Each rule is explained where it applies. */
mtype = { RAISE, FLOOR, MIN_QUARANTINE, CONFIRM, OUTBID, REFUSE_RAISE, REFUSE_LONGER }

/*
 * The values of KINDS. Exclusive holders follow each other, and must get increasing tokens. Readers draw their numbers
 * at the same time, and must get distinct tokens.
 */
mtype = { EXCLUSIVE, READERS }

/* Durations, in ticks. To keep the model small, the skew is half of what the library tolerates. */
#define SECOND              2 /* MaxRoundSpan */
#define MAX_SKEW            2 /* between the clocks of two clients */
#define SHORTEST_QUARANTINE 3
#define LAST_TICK           (KINDS == READERS -> SECOND : SHORTEST_QUARANTINE + 1)

#define NUMBERS_PER_TICK 8 /* stands for the microseconds of a tick */

typedef Master {
	byte locks;      /* the clients whose lock it has */
	byte saved;      /* the clients whose lock an outdated file may have */
	byte counter;    /* the fence counter */
	byte issued[2];  /* the last number that it gave to each reader */
	byte waitsFor;   /* the clients whose locks its quarantine outlasts */
	bool unresolved; /* it has lost data, and the end of its quarantine is not yet known */
	byte age = SHORTEST_QUARANTINE; /* the ticks since its loss; counted no further than this */
}

mtype = { idle, acquiring, confirming, raising, holding, done }

typedef Client {
	mtype step = idle;
	byte took;       /* the ticks that its acquire round has lasted; counted no further than SECOND */
	byte token;      /* the highest number drawn so far, and then the token that it asks for */
	byte drew;       /* the masters that have drawn a number for it */
	byte agreed;     /* the masters that have drawn the highest number */
	byte votes;      /* the masters that have granted the current round */
	byte confirmers; /* the masters that have granted the acquire, and not restarted since */
}

Master masters[3];
Client clients[2];
byte now;
byte earlierToken; /* that of the client that got its lease first */

/* ---- The masters ---- */

/*
 * Rule MIN_QUARANTINE: even if no lock is held, a quarantine lasts until every client's clock has passed the tokens
 * that the master has lost.
 */
#define QUARANTINED (me.unresolved || me.waitsFor != EMPTY || RULE(MIN_QUARANTINE) && me.age < SHORTEST_QUARANTINE)

/* Readers draw in the first tick only. Numbers of different ticks are too far apart to collide. */
#define GRANTS_ACQUIRE(c) (clients[c].step == acquiring && !HAS(clients[c].drew, ME) && !QUARANTINED && \
	(KINDS == READERS -> now == 0 : !HAS(me.locks, 1 - c)))

/* Rule FLOOR: a number is at least the time, so a counter that was lost continues above its old value. */
#define NEXT_NUMBER(time) MAX(me.counter + 1, (RULE(FLOOR) -> (time) * NUMBERS_PER_TICK : 0))

inline issue(c, number) {
	me.counter = MAX(me.counter, number);
	me.issued[c] = (KINDS == READERS -> number : 0);
	ADD(clients[c].votes, ME)
}

inline grantAcquire(c) {
	if /* the time is that of the slowest or the fastest clock */
	:: true               -> me.counter = NEXT_NUMBER(now)
	:: KINDS == EXCLUSIVE -> me.counter = NEXT_NUMBER(now + MAX_SKEW)
	fi;
	issue(c, me.counter);
	ADD(me.locks, c); ADD(me.saved, c);
	ADD(clients[c].drew, ME); ADD(clients[c].confirmers, ME);
	if
	:: me.counter > clients[c].token  -> clients[c].token = me.counter; clients[c].agreed = ONLY(ME)
	:: me.counter == clients[c].token -> ADD(clients[c].agreed, ME)
	:: else
	fi;
	printf("%c grants client %d's acquire, and draws %d\n", LETTER(ME), c, me.counter)
}

#define GRANTS_CONFIRMATION(c) (clients[c].step == confirming && HAS(clients[c].confirmers, ME) && HAS(me.locks, c))

inline grantConfirmation(c) {
	ADD(clients[c].votes, ME);
	printf("%c confirms client %d's acquire\n", LETTER(ME), c)
}

/*
 * Rule OUTBID: a master refuses a token that it may have issued to another holder. An exclusive holder's must exceed
 * the counter. A reader may also have a number that the counter has skipped.
 */
#define IS_OUTBID(c) (RULE(OUTBID) && \
	(KINDS == READERS -> me.issued[1 - c] == clients[c].token : me.counter >= clients[c].token))

/*
 * Rule REFUSE_RAISE: a quarantined master refuses every raise. It may have reloaded the lock from a file, but have lost
 * the numbers that it issued afterwards.
 *
 * Rule REFUSE_LONGER: it does so for the whole quarantine. The first second, which suffices for extensions, does not.
 */
#define REFUSES_RAISES (RULE(REFUSE_RAISE) && QUARANTINED && (RULE(REFUSE_LONGER) || me.age < SECOND))

#define GRANTS_RAISE(c) (clients[c].step == raising && HAS(me.locks, c) && !IS_OUTBID(c) && !REFUSES_RAISES)

inline grantRaise(c) {
	issue(c, clients[c].token);
	printf("%c grants client %d's raise to %d\n", LETTER(ME), c, clients[c].token)
}

inline restart() {
	losses++;
	me.counter = 0; me.issued[0] = 0; me.issued[1] = 0;
	me.unresolved = true; me.age = 0; me.waitsFor = EMPTY;
	REMOVE(clients[0].confirmers, ME); REMOVE(clients[1].confirmers, ME);
	printf("%c restarts\n", LETTER(ME));
	if
	:: true             -> me.locks = EMPTY
	:: HAS(me.saved, 0) -> me.locks = ONLY(0); printf("  from a file with client 0's lock\n")
	:: HAS(me.saved, 1) -> me.locks = ONLY(1); printf("  from a file with client 1's lock\n")
	fi
}

#define MAY_RESOLVE \
	(me.unresolved && me.age >= SECOND && !masters[OTHER(1)].unresolved && !masters[OTHER(2)].unresolved)
#define KNOWN_LOCKS(m) (masters[m].locks | masters[m].waitsFor)

inline resolve() {
	me.unresolved = false;
	me.waitsFor = KNOWN_LOCKS(OTHER(1)) | KNOWN_LOCKS(OTHER(2));
	printf("%c's quarantine is resolved\n", LETTER(ME))
}

active [3] proctype master() {
	do
	:: atomic { GRANTS_ACQUIRE(0)      -> grantAcquire(0) }
	:: atomic { GRANTS_ACQUIRE(1)      -> grantAcquire(1) }
	:: d_step { GRANTS_CONFIRMATION(0) -> grantConfirmation(0) }
	:: d_step { GRANTS_CONFIRMATION(1) -> grantConfirmation(1) }
	:: d_step { GRANTS_RAISE(0)        -> grantRaise(0) }
	:: d_step { GRANTS_RAISE(1)        -> grantRaise(1) }
	:: atomic { MAY_LOSE_DATA          -> restart() }
	:: d_step { MAY_RESOLVE            -> resolve() }
	od
}

/* ---- The clients ---- */

#define ID   (_pid - 3) /* the clients are the processes after the masters */
#define self clients[ID]
#define WON(kind) (self.step == kind && IS_QUORUM(self.votes))

/*
 * Rule CONFIRM: a slow acquire counts only if a quorum still has it. Otherwise a master may have lost its grant, and
 * the other client may have held the lock in between, with a higher token.
 */
#define MUST_CONFIRM (RULE(CONFIRM) && self.took >= SECOND)

/*
 * Rule RAISE: a quorum stores the token before its holder sees it, so that every later quorum draws a higher number. If
 * a quorum has drawn the token, that is the case already. Otherwise a raise round follows.
 */
inline chooseToken() {
	if
	:: IS_QUORUM(self.agreed) || !RULE(RAISE) -> self.votes = ALL_MASTERS /* no round is needed */
	:: else ->
		if /* a reader adds a random offset, so no master has its token yet */
		:: KINDS == EXCLUSIVE -> self.votes = self.agreed
		:: KINDS == READERS   -> self.votes = EMPTY; self.token = self.token + 1
		:: KINDS == READERS   -> self.votes = EMPTY; self.token = self.token + 2
		fi
	fi;
	self.step = raising;
	self.took = 0; self.drew = EMPTY; self.confirmers = EMPTY; self.agreed = EMPTY /* unused from here on */
}

/* takeToken checks the one property of this model. */
inline takeToken() {
	printf("client %d gets the token %d\n", ID, self.token);
	if
	:: self.token == earlierToken || KINDS == EXCLUSIVE && self.token < earlierToken ->
		printf("VIOLATION: the token %d follows %d\n", self.token, earlierToken); assert(false)
	:: else
	fi;
	earlierToken = self.token;
	self.step = holding; self.votes = EMPTY; self.token = 0
}

inline expireOn(m) {
	REMOVE(masters[m].locks, ID); REMOVE(masters[m].saved, ID); REMOVE(masters[m].waitsFor, ID)
}

active [2] proctype client() {
	do
	:: d_step { self.step == idle -> self.step = acquiring; printf("client %d starts an acquire\n", ID) }
	:: d_step { WON(acquiring) && MUST_CONFIRM -> self.step = confirming; self.votes = EMPTY }
	:: atomic { WON(acquiring) && !MUST_CONFIRM || WON(confirming) -> chooseToken() }
	:: d_step { WON(raising) -> takeToken() }
	:: d_step { self.step == holding ->
		self.step = done; expireOn(0); expireOn(1); expireOn(2); printf("client %d's lock ends\n", ID)
	}
	od
}

/* ---- The clock ---- */

#define COUNT_UP(ticks, limit) ticks = (ticks < limit -> ticks + 1 : ticks)
#define AGE_MASTER(m) COUNT_UP(masters[m].age, SHORTEST_QUARANTINE)
#define AGE_ROUND(c)  COUNT_UP(clients[c].took, (clients[c].step == acquiring -> SECOND : 0))

active proctype clock() {
	do
	:: d_step { now < LAST_TICK && clients[0].step != idle ->
		now++; AGE_MASTER(0); AGE_MASTER(1); AGE_MASTER(2); AGE_ROUND(0); AGE_ROUND(1);
		printf("half a second passes\n")
	}
	od
}
