package main

var (
	spooledUpload    = test(httplock, "TestForm_ServerDeletesTemporaryFile")
	unchangedRequest = test(httplock, "TestForm_RequestIsUnchangedWithoutNewUpload")
	canceledUpload   = test(httplock, "TestMiddleware_ClosesHTTP1ConnectionOfCanceledHandler")
)

// uploadMutants cover the forms that a handler parses under httplock, and the connection of an interrupted upload.
var uploadMutants = []mutant{
	{"upload: its temporary file leaks", httplock + "httplock.go",
		"defer copyUpload(r, locked)", "",
		spooledUpload},
	{"upload: its temporary file leaks after a panic", httplock + "httplock.go",
		"defer copyUpload(r, locked)", "defer func() { if recover() == nil { copyUpload(r, locked) } }()",
		spooledUpload},
	{"upload: the temporary files of several fields leak", httplock + "httplock.go",
		"len(form.File) > 0", "len(form.File) == 1",
		spooledUpload},
	{"upload: a retry finds no values", httplock + "httplock.go",
		"r.Form, r.PostForm = locked.Form, locked.PostForm", "",
		test(httplock, "TestForm_SurvivesRetry")},
	{"upload: a request without files is changed", httplock + "httplock.go",
		" && len(form.File) > 0", "",
		unchangedRequest},
	{"upload: a request that has its form is changed", httplock + "httplock.go",
		" && form != r.MultipartForm", "",
		unchangedRequest},
	{"upload: a read deadline cancels later requests", httplock + "response.go",
		`header.Set("Connection", "close")`, "",
		canceledUpload},
	{"upload: a lost lease closes an HTTP/2 connection", httplock + "response.go",
		"req.ProtoMajor == 1", "true",
		canceledUpload},
}
