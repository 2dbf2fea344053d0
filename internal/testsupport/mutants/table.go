package main

const (
	acquire    = "internal/quorum/acquire.go"
	claim      = "internal/quorum/claim.go"
	withdraw   = "internal/quorum/withdraw.go"
	quarantine = "internal/quorum/quarantine.go"
	tally      = "internal/quorum/tally.go"
	lua        = "internal/node/script/lua/"
	connect    = "internal/node/redisnode/connect.go"
	waitq      = "internal/waitq/"
	batchLua   = lua + "mutex/batch.lua"
	batchGo    = "internal/node/script/batch.go"
	wire       = "internal/node/redisnode/wire.go"
)

var (
	edges       = test("./internal/node/memnode", "TestTheEdgesOfEveryOperation")
	batches     = test("./internal/node/memnode", "TestBatch_MatchesGeneralScripts")
	wireBatches = test("./internal/node/redisnode", "TestWireBatch_.*")
	growth      = test("./internal/node/redisnode", "TestScripts_CostIsIndependentOfQueueLength")
)

// mutants are the faults, by what they break.
var mutants = []mutant{
	// The lease's time.
	{"the drift allowance is added", "internal/drift/drift.go", "ttl - elapsed - Allowance", "ttl - elapsed + Allowance", schedules(100)},
	{"validity counts from the reply", acquire, "res = e.timed(res, req.TTL, start)", "res = e.timed(res, req.TTL, e.clock.Now())", schedules(500)},
	{"an extension's validity counts from the reply", claim, "e.timed(res, x.ttl, x.start)", "e.timed(res, x.ttl, e.clock.Now())", schedules(500)},
	{"an extension shortens the lock on the nodes", lua + "mutex/extend.lua", "math.max(remaining[i], ttl)", "ttl",
		test("./redlock", "TestAShorterExtensionEndsTheLeaseEarlierAndTheKeysKeepTheirPromise")},

	// Majorities.
	{"a minority is enough", tally, "return n/2 + 1", "return max(1, n/2)", schedules(100)},
	{"a semaphore counts holders on each node", acquire, "if res.Won() && req.Primitive == node.Semaphore {", "if len(e.nodes) == 0 {", schedules(500)},
	{"an extension sets the lock again where it was lost", lua + "mutex/extend.lua", "  local other = ", "  redis.call('SET', KEYS[locks + i], holder, 'NX', 'PX', ttl)\n  local other = ", schedules(5000)},
	{"a group looks at its first name only", lua + "mutex/acquire.lua", "for i = 1, names do\n    local lock", "for i = 1, 1 do\n    local lock", schedules(100)},

	// Tokens.
	{"the token is the highest number, whoever knows it", "internal/quorum/token.go", "if Most(agreed) {", "if agreed != nil {", schedules(500)},
	{"a raise accepts a counter that is there already", lua + "mutex/raise.lua", "highest >= tonumber(token)", "highest > tonumber(token)",
		test("./internal/node/memnode", "TestTheEdgesOfEveryOperation")},
	{"a raise of a permit accepts a counter that is there already", lua + "shared/raise.lua", "counter < token", "counter <= token", edges},
	{"a skipped number is given out twice", lua + "shared/issued.lua", "number, number) == 1", "number, number)", edges},
	{"a mutex's number counts as skipped", lua + "shared/issued.lua", "redis.call('DEL', issued)", "", edges},
	{"shared holders outbid each other", lua + "shared/raise.lua", "not takeSkipped(tokenText)", "true", test("./redlock", "TestSharedLocks_NoRefusalWhileThereIsRoom")},
	{"a counter that was lost begins at 1", lua + "token.lua", "    number = micros\n  end\n", "  end\n  number = 1\n", schedules(500)},

	// Messages that arrive late, and locks that must not stay.
	{"a release leaves no mark for a late acquire", lua + "mutex/release.lua", "if tombstoneTTL ~= '0' and", "if false and", schedules(500)},
	{"an attempt that was lost is not withdrawn", acquire, "c.Withdraw(0)\n", "", schedules(100)},
	{"a withdrawal is not repeated", withdraw, "case !debts.add(w):", "case true:\n\t\te.add(-1)\n\tcase !debts.add(w):", schedules(500)},
	{"all attempts of a wait have one holder id", "redlock/acquire.go", `		w.Prepare(&req)
`, `		w.Prepare(&req)
		if req.Ticket != nil {
			req.Holder = req.Ticket.Waiter
		}
`, schedules(500)},
	{"a release does not compare the holder", lua + "mutex/release.lua", "if other == holder then", "if other then", schedules(100)},

	// Crowds, and withdrawals without an answer.
	{"withdrawals that have expired are repeated for ever", withdraw, "return doubts == 0 || !w.mute", "return doubts < 0", test("./internal/quorum", "TestNothingIsOwedThatHasExpired")},
	{"there is no limit for unanswered withdrawals", "internal/quorum/debts.go", "kept == mostOwed || ", "", test("./internal/quorum", "TestWhatANodeOwesIsBounded")},

	{"a crowd floods the nodes", "internal/quorum/gate.go", "crowd = 512", "crowd = 8000", test("./internal/quorum", "TestWaitersJoinAndLeaveACrowdAtATime")},
	{"a closed client waits for a crowd of tickets", "internal/quorum/gate.go", "	case <-g.closed:\n", "", test("./internal/quorum", "TestDrainLeavesACrowdOfTickets")},
	{"a full queue refuses releases", "internal/node/redisnode/lane.go", "c.Op.Kind != node.Release && ", "", test("./internal/node/redisnode", "TestTheQueueOfAFrozenNodeIsBounded")},
	{"a call waits for the answer to another one", wire, "	w.pending.Add(len(calls))", "	w.pending.Wait()\n	w.pending.Add(len(calls))", test("./internal/node/redisnode", "TestACallDoesNotWaitForTheAnswerToAnother")},
	{"a master that reads nothing holds up the lane", wire, "if len(w.flight) == 1 {", "if false {", test("./internal/node/redisnode", "TestACallToAServerThatReadsNothingIsGivenUp")},
	{"a release is sent again before its acquire", wire, "len(w.again) == 0 && ", "", test("./internal/node/redisnode", "TestALostScriptInTheMiddleOfABatchLeavesNoOrphan")},
	{"a resent acquire moves a granted permit", wire, "w.cancelResends(op.Holder)", "", test("./internal/node/redisnode", "TestWire_DoesNotResendSupersededAcquire")},
	{"a resent acquire leaves its ticket", wire, "ticket.New = false", "", test("./internal/node/redisnode", "TestWire_ResentAcquireRemovesItsTicket")},
	{"a full queue counts as a fault of the master", "redlock/health.go", "errors.Is(v.Err, node.ErrFull)", "errors.Is(v.Err, context.Canceled)", test("./redlock", "TestAFullQueueIsNoSickMaster")},

	// Nodes that forget locks.
	{"a node that may have forgotten votes", lua + "quarantine.lua", "kind == 'told' and age >= tonumber(length)", "age >= 0", schedules(500)},
	{"a master's silence ends when its clock is set", lua + "quarantine.lua", "math.min(micros - start,", "math.max(micros - start,", test("./redlock", "TestTheSilenceOfAMasterLastsAsLongWhateverItsClockDoes")},
	{"a master whose clock is set back is silent for as long", lua + "quarantine.lua", "if micros - start < -MAX_SKEW_MICROS then", "if false then", test("./redlock", "TestTheSilenceOfAMasterLastsAsLongWhateverItsClockDoes")},

	{"an extension does not tell for how long a master must remember", lua + "mutex/extend.lua", "  extendHorizon(", "  local _ = (",
		test("./redlock", "TestQuarantine_CoversExtension")},
	{"a master that forgot locks asks one master too few", quarantine, "witnesses >= min", "witnesses+1 >= min",
		test("./redlock", "TestAMasterThatForgotAsksAsManyAsItNeeds")},
	{"a master that forgot locks ignores rounds under way", quarantine, "m.Ago < s.took+span", "m.Ago < 0",
		test("./redlock", "TestALeaseThatIsJustBeingGrantedIsNotForgotten")},

	{"a client begins a silence again while another one ends it", "internal/quorum/guard.go", "Again: pause == span", "Again: true", test("./redlock", "TestClientsWhoseClocksAreFarApartDeployTogether")},
	{"a client waits until its clock has caught up", "internal/quorum/guard.go", "Again: pause == span", "Again: false", test("./redlock", "TestAClientWhoseClockIsBehindEndsTheSilenceToo")},
	{"a flush counts as a restart", lua + "quarantine.lua", "changes == '0' and", "changes and", test("./redlock", "TestAMasterThatForgotAsksAsManyAsItNeeds")},
	{"a master votes before its clock is set", quarantine, "m.Behind <= span", "true", test("./redlock", "TestAMasterWhoseClockIsBehindDoesNotVoteUntilItIsSet")},
	{"the silence after an old restart begins only now", lua + "quarantine.lua", "math.max(0, uptime - 1) * 1000000", "0", test("./redlock", "TestAMasterThatRestartedLongAgoVotesAtOnce")},

	// Quarantine.
	{"quarantine: a client's clock shortens it", lua + "node/check.lua", "micros - age * 1000", "start",
		schedules(1000)},
	{"quarantine: a client's clock prolongs it", lua + "quarantine.lua", "  redis.call('DEL', guard.detectedAt)\n", "",
		test("./redlock", "TestQuarantine_NotProlongedByClientClock")},
	{"quarantine: a clock that was set back prolongs it", lua + "node/check.lua", "math.min(ends - now, longest + HORIZON_SLACK)", "ends - now",
		test("./redlock", "TestQuarantine_RollingRestartIsNoOutage")},
	{"quarantine: masters with data count as new", lua + "quarantine.lua", "used and 'old' or ", "",
		schedules(1000)},
	{"quarantine: too few witnesses while a master is added", quarantine, "min(Size(n), n-1)", "n-Size(n)+1",
		schedules(1000)},
	{"quarantine: it ends before clocks pass lost tokens", quarantine, "max(left, minQuarantine-m.Ago)", "left",
		test("./redlock", "TestQuarantine_OutlastsLostTokens")},
	{"quarantine: two wrong clocks end it", quarantine, "case m.Behind > span:", "case false:",
		test("./redlock", "TestQuarantine_SurvivesTwoWrongClocks")},
	{"quarantine: a larger WithMaxTTL is ignored", quarantine, "= s.outlasting(m.Ago)", "= 0",
		test("./redlock", "TestQuarantine_CoversLargerMaxTTL")},
	{"quarantine: only an acquire resolves it", "internal/node/guard.go", "\t\tg.OnUnresolved()\n", "",
		test("./redlock", "TestQuarantine_ResolvedWithoutAcquire")},
	{"quarantine: a full master refuses connections", lua + "node/check.lua", "removeExpired(index, now)", "",
		test("./redlock", "TestQuarantine_FullMasterAcceptsConnections")},
	{"quarantine: Health misses an unresolved one", "redlock/probe.go", "Silent = time.Second", "Silent = 0",
		test("./redlock", "TestQuarantine_HealthReportsUnresolved")},
	{"quarantine: slow rounds never count", "internal/quorum/overlap.go", "return Most(twice)", "return false",
		schedules(100)},
	{"quarantine: slow rounds always count", "internal/quorum/overlap.go", "return Most(twice)", "return true",
		test("./redlock", "TestSlowRound_LostGrantDoesNotCount")},
	{"quarantine: a script uses an undeclared key", lua + "mutex/grant.lua", "detectedAt = KEYS[3]", "detectedAt = KEYS[3] .. '2'",
		schedules(100)},

	// Long locks.
	{"long lock: it prolongs the quarantine", claim, "!op.Guard.IsLong(d)", "d > 0",
		schedules(100)},
	{"long lock: a late release leaves copies", withdraw, "\tw.releaseCopies()", "", test("./redlock", "TestLongLock_LateReleaseRemovesCopies")},
	{"long lock: one failing source stops the copy", "internal/quorum/copy.go", "witnesses < Size(len(states))", "witnesses >= 0", test("./redlock", "TestLongLock_FailingSourceIsSkipped")},
	{"long lock: a repair counts as a second grant", "internal/quorum/overlap.go", "o.granted[i] == setter", "o.granted[i] != nil", test("./redlock", "TestSlowRound_RepairIsNoSecondGrant")},
	{"quarantine: a reloaded permit confirms", "internal/quorum/overlap.go", "c.primitive != node.Semaphore", "c != nil", test("./redlock", "TestSlowRound_ReloadedPermitDoesNotConfirm")},
	{"quarantine: a reloaded hold gets a token", lua + "shared/raise.lua", "if guarded and", "if false and", test("./redlock", "TestQuarantine_RefusesRaiseOfSharedToken")},
	{"quarantine: a slow acquire keeps its first token", "internal/quorum/overlap.go", "c.raiseToken(ctx, c.token+1, nil, start)", "res", test("./redlock", "TestSlowRound_TokenExceedsThatOfOvertakingRival")},
	{"long lock: it is not copied", "internal/quorum/copy.go", "m.Indexed > 0", "m.Indexed < 0",
		schedules(500)},
	{"long lock: it is not copied in the fallback", "internal/quorum/copy.go", "m.Indexed > 0", "m.Indexed > 0 && !e.guard.IsLong(states[dst].Ago)",
		schedules(1000)},
	{"long lock: copies are not passed on", lua + "long/index.lua", "  retain(index, indexEntry('copy', key, hold), now, ttl)\n", "",
		test("./redlock", "TestLongLock_SurvivesRollingRestarts")},
	{"long lock: only one page is copied", "internal/quorum/copy.go", "page.Next == 0", "page.Next >= 0",
		test("./redlock", "TestLongLock_OneClientCopiesAllPages")},
	{"long lock: every client copies the index", lua + "long/copy.lua", "entries == 0 and", "false and",
		test("./redlock", "TestLongLock_OneClientCopiesAllPages")},
	{"long lock: a flushed index counts as copied", "internal/quorum/copy.go", "m.Record != record", "false",
		test("./redlock", "TestLongLock_SourceLosesDataWhileCopied")},
	{"long lock: its witness is asked only once", quarantine, "!retried", "false",
		test("./redlock", "TestLongLock_OnlyWitnessMissesOneCheck")},
	{"long lock: an isolated client resolves", quarantine, "s.replies() < Size(n), ", "",
		test("./redlock", "TestLongLock_IsolatedClientDoesNotResolve")},
	{"long lock: its release skips masters", withdraw, "plain.Long && asked > 0", "false",
		test("./redlock", "TestLongLock_ReleaseReachesAllMasters")},
	{"long lock: its release leaves no tombstone", lua + "long/release.lua", "quarantine ~= 'told'", "false",
		test("./redlock", "TestLongLock_ReleaseOvertakesCopy")},
	{"long lock: a quarantined master drops a minimum hold", lua + "long/release.lua", "(copied or quarantine)", "copied",
		test("./redlock", "TestLongLock_MinHoldStartsDuringQuarantine")},
	{"long lock: a downgrade leaves the writer's copy", lua + "long/update.lua", "final and dropCopies", "false and dropCopies",
		test("./redlock", "TestLongLock_DowngradeAdmitsReaders")},
	{"long lock: a forced release leaves its copies", "redlock/status.go", "!t.client.slotted", "t.client.config.guard.IsOn()",
		test("./redlock", "TestLongLock_ForceReleaseRemovesCopies")},
	{"long lock: a copy does not occupy its slot", lua + "shared/semaphore.lua", "if isVacant(copy.mode) then", "if false then",
		test("./redlock", "TestLongLock_PermitBarsOnlyItsSlot")},

	// Permits.
	{"a late acquire moves a permit that was extended", lua + "shared/semaphore.lua", "redis.call('SET', tombstone, 'held', 'PX', ttl)", "", test("./redlock", "TestAnExtendedPermitIsNotMovedByALateAcquire")},

	// Readers and writers.
	{"readers live as long as the last of them", lua + "shared/rw.lua", "string.format('(%.0f', now)", "'(0'", schedulesOf("rw", 1000)},
	{"a reader enters beside a writer", lua + "shared/reader.lua", "return checkWriter() or checkCopies(", "return checkCopies(", schedules(100)},
	{"a downgrade lets others write", lua + "shared/reader.lua", "  extendHold(redis.call('PTTL', writer))\n", "", schedules(500)},
	{"readers pass a writer that waits", lua + "shared/reader.lua", "mode == 'W' and other", "false and other", schedulesOf("rw", 500)},

	// The life of leases and clients.
	{"a lost lease forgets its minimum hold", "redlock/over.go", "l.claim.Withdraw(l.restOfMinimum())", "l.claim.Withdraw(0)", test("./redlock", "TestTheMinimumHoldsHoweverTheLeaseEnds")},
	{"an acquire that Close ends keeps its minimum hold", "redlock/acquire.go", "claim.Withdraw(0) // without a minimum", "lease.withdraw(nil, ErrClosed) //", test("./redlock", "TestAnAcquireThatCloseEndsKeepsNothing")},
	{"Extend changes an error that observers have", "redlock/extend.go", "return &failure", "*last = failure\n\t\t\treturn last", test("./redlock", "TestExtendDoesNotChangeAnErrorThatObserversHave")},
	{"Verify does not look at the clock", "redlock/lease.go", `return l.check("verify")`, "return nil", test("./redlock", "TestVerifyDoesNotVouchForALeaseThatEndsMeanwhile")},
	{"a guard sees the token of a group under one name", "redlock/fence.go", "range t.names {", "range t.names[:1] {", test("./redlock", "TestAFencedLeaseIsKnownToTheGuardBeforeItsHolderReads")},
	{"a lease does not age while its guard is asked", "redlock/fence.go", "res.Span - t.client.clock.Since(res.Start)", "res.Span", test("./redlock", "TestALeaseThatTheGuardDoesNotAcceptIsReleased")},
	{"an extension waits for earlier ones", "redlock/extender.go", "if !x.asked.Ready(now.Sub(x.at)) {", "if now.IsZero() {", test("./redlock", "TestAnExtensionWaitsForNoOther")},
	{"clients wait for their logger", "redlock/journal.go", "j.lines.put(line)", "j.lines.handle(line)", test("./redlock", "TestALoggerThatHangsKeepsNoContextAlive")},
	{"Shutdown drops the last events if its time is over", "redlock/shutdown.go", "context.WithTimeout(context.Background(), parting)", "context.WithTimeout(context.Background(), 0)", test("./redlock", "TestShutdownThatRunsOutOfTimeTellsOfEverythingToo")},
	{"Close waits for a credentials provider that hangs", "internal/node/redisnode/redisnode.go", "case <-time.After(n.patience):", "case <-time.After(time.Hour):", test("./redlock", "TestCloseDoesNotWaitForACredentialsProviderThatHangs")},

	// Waiting.
	{"a waiter is not woken", waitq + "notifier.go", "w.onMessage(master)", "_ = w", schedules(100)},
	{"a writer that gives up does not wake the readers behind it", lua + "shared/dequeue.lua", "  wakeNext()\n", "", schedulesOf("rw", 1000)},
	{"a line forgets its last number with the ticket", lua + "queue.lua", "math.max(last + 1, micros)", "micros", test("./internal/node/memnode", "TestQueue_NumbersExceedRemovedTickets")},
	{"a refused group notes its rival under all names", lua + "mutex/acquire.lua", "i - 1 == refused and blocker or nil", "blocker", test("./redlock", "TestAGroupThatWaitsHidesNobodyFromOtherWaiters")},
	{"new callers overtake waiters of a fair lock", lua + "mutex/acquire.lua", "if left then", "if left and waiter ~= '' then", schedules(500)},

	// Availability.
	{"a try gives up after a split vote", "redlock/try.go", "if res.Split() {\n\t\treturn false", "if res.Split() {\n\t\treturn true", schedules(500)},
	{"every attempt waits for a hung master", "internal/quorum/round.go", "case r.isStalled():", "case false:", test("./redlock", "TestTry_WaitsOnceForHungMaster")},
	{"a try ignores votes that would prove a holder", "internal/quorum/round.go", " && !r.lacksEvidence()", "", test("./redlock", "TestTry_SkipsOnlyOnEvidence")},
	{"later calls keep a dead connection in use", wire, "if len(w.flight) == 1 {", "if true {", test("./internal/node/redisnode", "TestWire_LaterCallsDoNotPostponeTimeout")},
	{"a retry uses the connection that has just failed", "internal/node/redisnode/lane.go", "if recheck {", "if false {", test("./internal/node/redisnode", "TestReconnect")},
	{"a retry fails with an earlier dial", connect, "if l.recheck {", "if false {", test("./internal/node/redisnode", "TestReconnect")},
	{"an idle client reconnects forever", connect, "if l.used {", "if true {", test("./internal/node/redisnode", "TestConnect_IdleClientStaysDisconnected")},
	{"an idle client misses a failover", connect, "case age < FailoverLag:", "case true:", test("./internal/node/redisnode", "TestSentinel_.*")},
	{"a hung Sentinel costs the connection", connect, "!l.failover && ", "", test("./internal/node/redisnode", "TestSentinel_.*")},
	{"a slow login always times out", "internal/node/redisnode/login.go", "2*time.Duration(n.lastLogin.Load())", "0", test("./internal/node/redisnode", "TestLogin_SlowProviderGetsThrough")},

	// Load.
	{"load: a semaphore walks its whole queue", lua + "shared/semaphore.lua", "position == MAX_VISITS", "false", growth},
	{"load: every reader searches the whole queue", lua + "shared/reader.lua", "last and minHeartbeat == 0", "false", growth},
	{"queue: tickets expire at the in-flight limit", waitq + "waiter.go", "req.OnAdmit = func() { backlogs.unpark(e) }", "backlogs.unpark(e)", test("./redlock", "TestWaiters_KeepTicketAtInFlightLimit")},
	{"queue: a full master drops tickets", lua + "renew.lua", "redis.call('ZREM', KEYS[1], '')", "", test("./internal/node/redisnode", "TestQueue_RenewsTicketsWhenOutOfMemory")},
	{"queue: readers pass an old writer", lua + "shared/reader.lua", "mode == 'W' and 0 or ", "", test("./internal/node/redisnode", "TestQueue_ReaderYieldsToReturningWriterOfEarlierRelease")},
	{"load: every waiter polls", waitq + "backlog.go", "maxPolling = 8", "maxPolling = 800", test("./redlock", "TestWaiters_ShareHeartbeatsAndKeepOrder")},
	{"load: parked tickets expire", waitq + "backlog.go", "b.timer.Reset(heartbeatInterval)", "", test("./redlock", "TestWaiters_ShareHeartbeatsAndKeepOrder")},
	{"load: parked waiters never move up", waitq + "backlog.go", "b.entries[maxPolling-1].promote(pollDelay)", "", test("./redlock", "TestWaiters_ParkedOnesNoticeExpiry")},
	{"load: parked waiters block a minority", waitq + "backlog.go", "!wait().Unreachable()", "true", test("./redlock", "TestWaiters_ParkedOnesDequeueWithoutQuorum")},
	{"load: one name fills the client", "internal/quorum/admission.go", "!req.Fair && ", "", test("./redlock", "TestAcquire_CrowdedNameDelaysNoOther")},

	// Batches.
	{"batch: it ignores tombstones", batchLua, "tombstones + 1, copies + n", "reservations + 1, copies + n", batches},
	{"batch: it ignores reservations", batchLua, "KEYS[reservations + i], KEYS[copies + i]) == 0", "KEYS[copies + i]) == 0", batches},
	{"batch: it ignores copies", batchLua, "tombstones + 1, copies + n", "tombstones + 1, reservations + n", wireBatches},
	{"batch: it ignores a quarantine", batchLua, " and #values[1] <= RUN_ID_LENGTH", "", batches},
	{"batch: it notes only its first TTL", batchLua, "tonumber(ttl) > tonumber(longest)", "false", batches},
	{"batch: all acquires get the first one's options", batchLua, "ARGV[options + i] ~= parsed", "not parsed", batches},
	{"batch: all acquires use the first counter", batchLua, "values[counters + i]", "values[counters + 1]", batches},
	{"batch: it shortens the life of a counter", batchLua, "not counter)", "true)", batches},
	{"batch: a refused acquire leaves no ticket", batchLua, "waits == 'W'", "false", batches},
	{"batch: a release does not compare the holder", batchLua, "values[i] == ARGV[holders + i]", "values[i]", batches},
	{"batch: only its first release wakes waiters", batchLua, "queues + 1, queues + n", "queues + 1, queues + 1", batches},
	{"batch: it reorders operations on one name", batchGo, "op.Keys[0].Lock == other.Keys[0].Lock || ", "", batches},
	{"batch: an error aborts the script", batchLua, "if alone then", "if true then", wireBatches},
	{"batch: a forbidden key fails the others", wire, "noScript || len(calls) > 1", "noScript", wireBatches},
	{"batch: a cluster gets batches", batchGo, "!op.Guard.Enabled() || !isBatchable", "!isBatchable", wireBatches},

	// Handover.
	{"resume: it takes any lock", lua + "mutex/resume.lua", "other ~= detached and other ~= holder", "false", schedules(500)},
	{"resume: it takes a free lock", lua + "mutex/resume.lua", "other ~= detached and", "other and other ~= detached and", schedules(500)},
	{"resume: it leaves no tombstone", lua + "mutex/resume.lua", "'PX', tombstoneTTL", "'PX', 1", test("./redlock", "TestResume_DelayedRepairDoesNotRenewHandle")},
	{"resume: copies stay", "internal/quorum/handover.go", "foreign: true,", "", test("./redlock", "TestResume_RemovesCopiesOfLongLock")},
	{"resume: releases are retried forever", withdraw, " || w.claim.foreign", "", test("./redlock", "TestResume_StopsReleasingAfterTTL")},

	// Turns.
	{"a caller that backs off keeps its turn", waitq + "ticket.go", "w.passTurn()", "",
		test("./redlock", "TestACallerThatBacksOffKeepsNobodyWaiting")},
	{"a group takes turns with another", waitq + "waitq.go", "req.Keys[0].Lock, more.String()", `"", ""`,
		test("./redlock", "TestNobodyWaitsForAGroupThatLooksLikeTheirs")},
	{"a caller that knows nothing reports contention", waitq + "local.go", "quorum.Result{Interrupted: true}", "quorum.Result{Tally: quorum.NewTally(1)}",
		test("./redlock", "TestWhoGivesUpBehindOthersIsToldOfAnOutage")},
	{"an attempt that was won is not remembered", "redlock/acquire.go", "w.Record(res)", "if lease == nil {\n\t\t\tw.Record(res)\n\t\t}",
		test("./redlock", "TestWhoGivesUpBehindTheHolderIsToldOfContention")},
	{"an attempt that is undecided hides who holds the lock", waitq + "local.go", "if !res.Interrupted || q.last.Interrupted {", "if q != nil {",
		test("./redlock", "TestWhoGivesUpBehindOthersReadsWhoHoldsTheLock")},
	{"a long delay times the places in line overflows", waitq + "waiter.go", "delay = min(delay, most) * time.Duration(1+ahead)", "delay = min(delay*time.Duration(1+ahead), most*time.Duration(1+ahead))",
		test("./redlock", "TestTheLongestDelayHoldsForWhoeverIsFarBehind")},
}
