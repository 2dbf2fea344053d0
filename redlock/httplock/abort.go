package httplock

import (
	"net/http"
	"strconv"
	"time"
)

// sizedWriter is a ginWriter that also counts the bytes of the body, as those of gin and negroni do.
type sizedWriter interface {
	ginWriter
	Size() int
}

// mayBeTruncated reports whether the handler has begun a successful body whose length the client does not know.
func (r *response) mayBeTruncated() bool {
	status, size := int(r.status.Load()), r.size.Load()
	switch w := r.w.(type) {
	case sizedWriter:
		status, size = w.Status(), int64(w.Size())
	case chiWriter:
		status, size = w.Status(), int64(w.BytesWritten())
	}
	// A Content-Length below the size was set too late to be sent, as for an error message that follows the data.
	declared, _ := strconv.ParseInt(r.w.Header().Get("Content-Length"), 10, 64)
	return status < http.StatusMultipleChoices && size > max(0, declared)
}

// abort keeps the server from marking the end of the body, and reports whether it could. It does not panic with
// [http.ErrAbortHandler], because middleware that recovers would end the body, or append its own text.
func abort(w http.ResponseWriter, r *http.Request) bool {
	if !r.ProtoAtLeast(1, 1) || r.ProtoAtLeast(3, 0) { // the body would lose its buffered part, and still end cleanly
		return false
	}
	return http.NewResponseController(w).SetWriteDeadline(time.Unix(1, 0)) == nil
}
