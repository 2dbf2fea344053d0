package main

var (
	hungDialRate   = test(redisnode, "TestDial_LimitsRateOfHungDials")
	ignoredContext = test(redisnode, "TestDial_FollowsFailoverDespiteIgnoredContext")
	slowSuccessor  = test(redisnode, "TestDial_FollowsSlowSuccessor")
	fastSuccessor  = test(redisnode, "TestDial_FollowsFastSuccessorPromptly")
	masterTimeout  = test(redisnode, "TestDial_OmitsOnlyTimeoutOfMasterBehindSentinels")
	replyLimit     = test(env, "TestNewClient_LimitsReplies")
)

// dialMutants cover dials that hang, time out or ignore their context.
var dialMutants = []mutant{
	{"dial: those that ignore their context block all others", redisnode + "dial_hedge.go",
		" && time.Now().Before(d.extraDialAt)", "",
		test(redisnode, "TestDial_EveryConnectionRecoversFromIgnoredContext")},
	{"dial: it stops counting as soon as its context ends", redisnode + "dial_hedge.go",
		"defer d.inflight.Add(-1)", "context.AfterFunc(ctx, func() { d.inflight.Add(-1) })",
		hungDialRate},
	{"dial: an extra one lifts the limit", redisnode + "dial_hedge.go",
		"d.inflight.Load() >= maxDials", "d.inflight.Load() == maxDials",
		hungDialRate},
	{"dial: the extra one comes late", redisnode + "dial_hedge.go",
		"maxDialPause - d.hedgeDelay", "maxDialPause + d.hedgeDelay",
		ignoredContext},
	{"dial: hung ones delay every later login", redisnode + "dial_hedge.go",
		"d.extraDialAt = time.Time{}", "",
		test(redisnode, "TestDial_ResultAllowsExtraDial")},
	{"dial: the wait for an extra one shortens it", redisnode + "dial_hedge.go",
		"if d.addr != FailoverAddr {", "if false {",
		test(redisnode, "TestDial_ExtraDialGetsItsFullTime")},
	{"dial: the first one gets no time to find the master", redisnode + "dial_hedge.go",
		"if d.addr != FailoverAddr {", "if true {",
		test(redisnode, "TestDial_AbandonedDialCanSucceed")},
	{"dial: a slow successor is missed", redisnode + "dial_hedge.go",
		"max(d.dialTimeout, maxDialPause)", "d.dialTimeout",
		slowSuccessor},
	{"dial: long ones delay a fast successor", redisnode + "dial_hedge.go",
		"lastLongDial = time.Now()", "",
		fastSuccessor},
	{"dial: the backoff adds to its timeout", redisnode + "sendqueue_connect.go",
		"maxDialPause - time.Since(began)", "time.Hour - time.Since(began)",
		ignoredContext},
	{"dial: the wait for an earlier one fails the login", redisnode + "dial_hedge.go",
		"discoveryCtx := d.allowDiscovery(ctx, deadline)",
		"discoveryCtx := ctx; if d.inflight.Load() < maxDials { discoveryCtx = d.allowDiscovery(ctx, deadline) }",
		ignoredContext},

	{"dial: each tick of a slow lookup leaks a reservation", redisnode + "dial_hedge.go",
		"!d.resolving.Load() && d.reserveDial()", "d.reserveDial() && !d.resolving.Load()",
		test(redisnode, "TestDial_ReservesNothingDuringLookup")},

	{"dial: its timeout closes the working connection", redisnode + "dial_hedge.go",
		" || d.isMasterTimeout(err)", "",
		test(redisnode, "TestSentinel_KeepsConnectionWhileDialsTimeOut")},
	{"dial: a dead name server fails the login", redisnode + "dial_hedge.go",
		" || d.isMasterTimeout(err)", "",
		test(redisnode, "TestDial_OutlastsDeadNameServer")},
	{"dial: a refusal keeps a replaced master in use", redisnode + "dial_hedge.go",
		"os.IsTimeout(err) }", "!os.IsExist(err) }",
		test(redisnode, "TestSentinel_LeavesOldMasterOnceItHasAnswered")},
	{"dial: a Sentinel's error passes for the master's timeout", redisnode + "dial_hedge.go",
		"os.IsTimeout(err) }", "(os.IsTimeout(err) || d.markSentinelError(err) != err) }",
		masterTimeout},
	{"dial: a timeout without Sentinels is omitted", redisnode + "dial_hedge.go",
		"d.addr == FailoverAddr && os.IsTimeout(err)", "os.IsTimeout(err)",
		masterTimeout},

	{"dial: a hung Sentinel outlasts the node timeout", env + "masters.go",
		"opt.ReadTimeout = readTimeout(opt.ReadTimeout, timeout)", "",
		replyLimit},
	{"dial: a Sentinel's URL can disable the read timeout", env + "masters.go",
		"opt.ReadTimeout = readTimeout(", "opt.ReadTimeout = cmp.Or(",
		replyLimit},
	{"dial: a cluster's URL can disable the read timeout", env + "masters.go",
		"opt.ContextTimeoutEnabled = readTimeout(", "opt.ContextTimeoutEnabled = cmp.Or(",
		replyLimit},
	{"dial: a disabled read timeout is shorter than the node timeout", env + "masters.go",
		"max(generous, nodeTimeout)", "generous",
		replyLimit},
	{"dial: a handshake with a hung Sentinel lasts as long as the login", env + "masters.go",
		"opt := *m.Sentinel", "opt := *m.Sentinel; opt.Dialer = (&tls.Dialer{Config: opt.TLSConfig}).DialContext",
		test(env, "TestNewClient_LimitsHandshakesWithSentinel")},
}
