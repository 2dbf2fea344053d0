package main

var (
	canceledDownload = test(httplock, "TestMiddleware_AbortsOnlyCanceledDownload")
	routerDownload   = detector{module: "examples", pkg: "./routers", pattern: "^TestRouters_AbortCanceledDownload$"}
)

// downloadMutants cover the responses that httplock aborts.
var downloadMutants = []mutant{
	{"download: a truncated one looks complete", httplock + "abort.go",
		"SetWriteDeadline(time.Unix(1, 0))", "SetWriteDeadline(time.Time{})",
		canceledDownload},
	{"download: a finished POST is aborted", httplock + "httplock.go",
		"r.Method == http.MethodGet && ", "",
		canceledDownload},
	{"download: one that the lock has not canceled is aborted", httplock + "httplock.go",
		"case canceledByLock && ", "case cause != nil && ",
		test(httplock, "TestMiddleware_AbortsOnlyIfLockCancels")},
	{"download: an error page is aborted", httplock + "abort.go",
		"status < http.StatusMultipleChoices", "status >= 0",
		canceledDownload},
	{"download: a late status hides the truncation", httplock + "response.go",
		"!r.started.Swap(true)", "r.started.Store(true); true",
		canceledDownload},
	{"download: a late Content-Length hides the truncation", httplock + "abort.go",
		"size > max(0, declared)", "size > 0 && declared == 0",
		canceledDownload},
	{"download: one of known length is aborted", httplock + "abort.go",
		"max(0, declared)", "0*declared",
		canceledDownload},
	{"download: a copied body is not counted", httplock + "response.go",
		"r.size.Add(n)", "",
		canceledDownload},
	{"download: gin's body is not counted", httplock + "abort.go",
		"int64(w.Size())", "0",
		routerDownload},
	{"download: chi's body is not counted", httplock + "abort.go",
		"int64(w.BytesWritten())", "0",
		routerDownload},
	{"download: it is cut short although the client cannot notice", httplock + "abort.go",
		"!r.ProtoAtLeast(1, 1) || r.ProtoAtLeast(3, 0)", "false",
		test(httplock, "TestMiddleware_AbortsOnlyWhereClientNotices")},
}
