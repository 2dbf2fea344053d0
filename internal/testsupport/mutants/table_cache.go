package main

var fillContext = test(cachelock, "TestFlight_FillHasValuesOfFirstCallerAndOwnLease")

// cacheMutants cover the flights of cachelock.
var cacheMutants = []mutant{
	{"cache: an outage leaks a goroutine per key", cachelock + "flight.go",
		"f.cancel()", "",
		test(cachelock, "TestFlight_EndsWithoutCallersInOutage")},
	{"cache: a caller joins an abandoned flight", cachelock + "flight.go",
		"delete(f.owner.byKey, f.key)\n\t\tf.cancel()", "f.cancel()",
		test(cachelock, "TestFlight_AbandonedKeyLoadsAgain")},
	{"cache: the timer of an ended flight removes its successor", cachelock + "flight.go",
		"!f.committed && f.isCurrent()", "!f.committed",
		test(cachelock, "TestFlight_LateTimerLeavesSuccessorAlone")},
	{"cache: an abandoned flight fills its key", cachelock + "flight.go",
		"return f.isCurrent()", "return true",
		test(cachelock, "TestFlight_AbandonedAsItGetsLockFillsNothing")},
	{"cache: a fill lacks the values of its caller", cachelock + "flight.go",
		"context.WithoutCancel(ctx)", "context.Background()",
		fillContext},
	{"cache: a fill lacks its lease", cachelock + "cachelock.go",
		"l.fill(limited,", "l.fill(redlock.WithoutLease(limited),",
		fillContext},
	{"cache: a fill that loads another key waits for itself", cachelock + "cachelock.go",
		"l.prefix+f.key", "l.prefix",
		test(cachelock, "TestFlight_FillLoadsAnotherKey")},
	{"cache: a fill continues after its lease is lost", cachelock + "cachelock.go",
		"context.WithTimeout(ctx,", "context.WithTimeout(context.WithoutCancel(ctx),",
		test(cachelock, "TestFlight_LostLeaseCancelsFill")},
	{"cache: Shutdown looks like the caller's own cancellation", cachelock + "cachelock.go",
		"if ctx.Err() != nil {", "if false {",
		test(cachelock, "TestFlight_ShutdownIsReportedIfFillReturnsAtOnce")},
	{"cache: a reused buffer changes the key of a flight", cachelock + "cachelock.go",
		"strings.Clone(key)", "strings.TrimSpace(key)",
		test(cachelock, "TestFlight_IgnoresReusedKeyBuffer")},
}
