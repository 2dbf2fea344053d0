package main

var (
	nestedReader = test(redlock, "TestNestedRead_GoesAheadOfWriter")
	otherReaders = test(redlock, "TestNestedRead_OtherReadersStayBehindWriter")
	readerChain  = test(redlock, "TestNestedRead_ChainStarvesNoWriter")
	nestedLease  = test(redlock, "TestNestedRead_NestedLeaseCountsOnlyForItsFunction")
)

// nestingMutants cover locks that are requested inside others.
var nestingMutants = []mutant{
	{"nested reader: it deadlocks behind a writer", waitq + "waiter.go",
		"w.moveToHead()", "",
		nestedReader},
	{"nested reader: only the innermost lease counts", redlock + "rwmutex.go",
		"s = s.outer", "s = nil",
		nestedReader},
	{"nested reader: a late attempt costs it its position", waitq + "waiter.go",
		"w.req.NestedRead && !w.ticket.Settled {", "w.req.NestedRead {\n\t\tw.req.NestedRead = false",
		test(redlock, "TestNestedRead_StaysAheadAfterFailedAttempt")},
	{"nested reader: its first attempt stores a ticket", waitq + "waiter.go",
		"New: true}", "New: !req.NestedRead, Settled: req.NestedRead}",
		test(redlock, "TestNestedRead_CostsNoMoreWithoutWriter")},
	{"nested reader: a downgraded lease does not count", redlock + "rwmutex.go",
		"l.claim.Primitive() == node.Reader && l.Validity()", "l.spec.primitive == node.Reader && l.Validity()",
		test(redlock, "TestNestedRead_AcceptsDowngradedLease")},
	{"nested reader: another primitive goes ahead too", redlock + "rwmutex.go",
		"ls.primitive != node.Reader", "false",
		test(redlock, "TestNestedRead_IsOnlyForReaders")},
	{"nested reader: another client's lease counts", redlock + "rwmutex.go",
		"l.client == ls.client && ", "",
		otherReaders},
	{"nested reader: another lock's lease counts", redlock + "rwmutex.go",
		"l.spec.name == ls.name && ", "",
		otherReaders},
	{"nested reader: a mutex counts", redlock + "rwmutex.go",
		"l.claim.Primitive() == node.Reader && l.Validity()", "l.Validity()",
		otherReaders},
	{"nested reader: an ended lease counts", redlock + "rwmutex.go",
		" && l.Validity() > 0", "",
		otherReaders},
	{"nested reader: a detached chain starves a writer", redlock + "rwmutex.go",
		"slices.Contains(ownLeases(ctx), l)", "slices.Contains(allLeases(ctx), l)",
		readerChain},
	{"nested reader: a hand-over-hand chain starves a writer", redlock + "rwmutex.go",
		`inFunction && s.goroutine != ""`, "true",
		readerChain},
	{"nested reader: its lease does not count for its function", redlock + "rwmutex.go",
		"inFunction := true", "inFunction := false",
		nestedLease},

	{"nested group: the check for deadlocks compares all pairs", redlock + "lockspec.go",
		"_, found := slices.BinarySearch(ls.names, name)", "found := slices.Contains(ls.names, name)",
		test(redlock, "TestExcludes_DoesNotCompareAllPairs")},
	{"nested group: the check for deadlocks misses a name", redlock + "lockspec.go",
		"BinarySearch(ls.names, name)", "BinarySearch(ls.names[1:], name)",
		test(redlock, "TestDeadlock_FindsAnyNameOfGroup")},
}
