package main

var (
	hungDialRate    = test(redisnode, "TestDial_LimitsRateOfHungDials")
	ignoredContext  = test(redisnode, "TestDial_FollowsFailoverDespiteIgnoredContext")
	slowSuccessor   = test(redisnode, "TestDial_FollowsSlowSuccessor")
	fastSuccessor   = test(redisnode, "TestDial_FollowsFastSuccessorPromptly")
	tlsDialTimeout  = test(env, "TestDialTLS_HasDefaultTimeoutOnlyWithoutDeadline")
	tlsDialError    = test(env, "TestDialTLS_HidesOpErrorOnlyAfterDeadline")
	failoverOptions = test(env, "TestFailoverOptions")
)

// dialMutants cover dials that hang, queue or ignore their context.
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
	{"dial: extra ones outrun the queue of go-redis", redisnode + "dial_hedge.go",
		"maxDialPause - d.hedgeDelay", "maxDialPause / 2",
		test(redisnode, "TestDial_KeepsQueueOfSlowDialerShort")},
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
		"dials, lastLongDial = dials+1, time.Now()", "dials++",
		fastSuccessor},
	{"dial: the backoff adds to its timeout", redisnode + "sendqueue_connect.go",
		"maxDialPause - time.Since(began)", "time.Hour - time.Since(began)",
		ignoredContext},
	{"dial: the wait for an earlier one fails the login", redisnode + "dial_hedge.go",
		"discoveryCtx := d.allowDiscovery(ctx, deadline)",
		"discoveryCtx := ctx; if d.inflight.Load() < maxDials { discoveryCtx = d.allowDiscovery(ctx, deadline) }",
		ignoredContext},

	{"dial: a Sentinel URL with TLS leaks it", env + "masters.go",
		"if opt.TLSConfig != nil {", "if false {",
		test(env, "TestNewClient_CancelsHandshakeWithHungMaster")},
	{"dial: a Sentinel URL without TLS gets a handshake", env + "masters.go",
		"if opt.TLSConfig != nil {", "if true {",
		failoverOptions},
	{"dial: a hung Sentinel outlasts the node timeout", env + "masters.go",
		"opt.ReadTimeout = cmp.Or(opt.ReadTimeout, timeout)", "",
		failoverOptions},
	{"dial: a slow login drops the working connection", env + "dial.go",
		"!hasDeadline && timeout == 0", "timeout == 0",
		tlsDialTimeout},
	{"dial: a vanished Sentinel blocks the switch to another", env + "dial.go",
		"d.Timeout = defaultDialTimeout", "",
		tlsDialTimeout},
	{"dial: a negative timeout fails it", env + "dial.go",
		"max(0, timeout)", "timeout",
		tlsDialTimeout},
	{"dial: go-redis repeats an expired one", env + "dial.go",
		"isOpError && hasDeadline", "isOpError && false",
		tlsDialError},
	{"dial: a refusal passes for a timeout", env + "dial.go",
		"!time.Now().Before(deadline)", "!deadline.IsZero()",
		tlsDialError},
}
