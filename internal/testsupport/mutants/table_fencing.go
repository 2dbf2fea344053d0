package main

// fencingMutants cover the guards in storage.
var fencingMutants = []mutant{
	{"memory guard: it keeps the caller's string", fencing + "memory.go",
		"strings.Clone(name)", `strings.TrimPrefix(name, "")`,
		test(fencing, "TestMemoryGuard_CopiesName")},
	{"sql guard: it keeps the caller's string", fencing + "sql.go",
		"strings.Clone(name)", "name",
		test(fencing, "TestSQLGuard_CopiesTableName")},
	{"sql guard: it ignores a rollback at SHOW CREATE TABLE", fencing + "sql.go",
		"case IsConflict(err):", "case false:",
		test(fencing, "TestCheckTxQuery_ReportsConflictInAnyStatement")},
	{"sql guard: a commit of unknown outcome is repeated", fencing + "sqlerror.go",
		`"1213",`, `"1213", "3101",`,
		test(fencing, "TestIsConflict")},
	{"eval: a stale token runs the script", redisguard + "eval.go",
		"if highest ~= token then", "if false then",
		test(redisguard, "TestEval_StaleTokenRunsNoPartOfScript")},
	{"eval: the code after a misplaced end runs unchecked", redisguard + "eval.go",
		"(function() %s\nend)", "function() %s\nend",
		test(redisguard, "TestEval_StaleTokenRunsNoPartOfScript")},
	{"eval: a lost reply runs the script twice", redisguard + "eval.go",
		"noRetry{cmd}", "cmd",
		test(redisguard, "TestEval_RunsOnceIfReplyIsLost")},
	{"eval: a closed connection fails the call", redisguard + "eval.go",
		`g.client.Eval(ctx, "return 1", keys).Err()`, "ctx.Err()",
		test(redisguard, "TestEval_ReplacesClosedTLSConnection")},
}
