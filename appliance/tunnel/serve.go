package tunnel

import (
	"context"
	"io"
	"net/http"
	"time"
)

// Serve is the site's end. It responds to a request over HTTP/2, and connects it to a target until both directions are
// closed, either side fails, or ctx ends. It closes the target.
func Serve(ctx context.Context, w http.ResponseWriter, request *http.Request, target Conn) {
	stream := exchange{request.Body, w, http.NewResponseController(w)}
	w.WriteHeader(http.StatusOK)
	stream.control.Flush() // a failure also ends the relay
	r := newRelay(stream, target)
	r.run(ctx, r.sent) // the operator's end reports a failure
}

// exchange is the bodies of a request and its response.
type exchange struct {
	io.ReadCloser
	response io.Writer
	control  *http.ResponseController
}

// Write sends at once.
func (e exchange) Write(p []byte) (int, error) {
	n, err := e.response.Write(p)
	if err != nil {
		return n, err
	}
	return n, e.control.Flush()
}

// Close ends a pending read at once. A pending write may complete, because a deadline resets the stream.
func (e exchange) Close() error {
	e.control.SetWriteDeadline(time.Now().Add(linger)) // HTTP/2 supports it
	return e.ReadCloser.Close()
}
