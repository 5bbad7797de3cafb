// Package stall aborts transfers whose peer keeps the connection open but stops sending.
//
// A total timeout does not work, because the duration of a transfer depends on its size and on the link. A peer that
// sends nothing for half a minute, however, is unlikely to resume. Only time spent waiting for the peer counts, so a
// slow consumer is never mistaken for a stalled peer.
package stall

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"
)

// DefaultTimeout is the default time to wait for a peer to make progress.
const DefaultTimeout = 30 * time.Second

// minProgress is the number of bytes that must arrive within one timeout. A slower peer counts as stalled.
const minProgress = 4096

// ErrStalled is returned when a transfer is aborted because the peer stalled.
var ErrStalled = errors.New("the peer stopped sending")

// Watch cancels a connection when its peer stalls. It is not safe for concurrent use.
type Watch struct {
	Context context.Context // canceled when the peer stalls

	cancel  context.CancelCauseFunc
	timeout time.Duration
	left    time.Duration // time left for the next minProgress bytes
	bytes   int
	started time.Time
	timer   *time.Timer
}

// NewWatch returns a Watch whose Context is derived from ctx. The caller must call Close.
func NewWatch(ctx context.Context, timeout time.Duration) *Watch {
	w := &Watch{timeout: timeout, left: timeout}
	w.Context, w.cancel = context.WithCancelCause(ctx)
	return w
}

// Start starts the timer before a blocking operation.
func (w *Watch) Start() {
	w.started = time.Now()
	w.timer = time.AfterFunc(w.left, func() { w.cancel(ErrStalled) })
}

// Stop stops the timer after an operation that received n bytes, and reports whether the timeout expired.
func (w *Watch) Stop(n int) (stalled bool) {
	w.timer.Stop()
	w.bytes += n
	w.left -= time.Since(w.started)
	if w.bytes >= minProgress {
		w.bytes = 0
		w.left = w.timeout
	}
	return errors.Is(context.Cause(w.Context), ErrStalled)
}

// Answered is like Stop for a received response header. It resets the timeout.
func (w *Watch) Answered() (stalled bool) { return w.Stop(minProgress) }

// Close cancels the connection.
func (w *Watch) Close() { w.cancel(nil) }

// Reader wraps r so that every read is timed.
func (w *Watch) Reader(r io.Reader) io.Reader { return reader{r, w} }

type reader struct {
	io.Reader
	watch *Watch
}

func (r reader) Read(p []byte) (int, error) {
	r.watch.Start()
	n, err := r.Reader.Read(p)
	if r.watch.Stop(n) && err != nil && err != io.EOF {
		err = ErrStalled
	}
	return n, err
}

// Transport wraps base (http.DefaultTransport if nil) for downloads. A request fails with ErrStalled if the peer does
// not respond, or stalls in the middle of the response.
func Transport(base http.RoundTripper, timeout time.Duration) http.RoundTripper {
	if base == nil {
		base = http.DefaultTransport
	}
	return transport{base, timeout}
}

type transport struct {
	base    http.RoundTripper
	timeout time.Duration
}

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	watch := NewWatch(r.Context(), t.timeout)
	watch.Start()
	response, err := t.base.RoundTrip(r.WithContext(watch.Context))
	stalled := watch.Answered()
	if err != nil {
		watch.Close()
		if stalled {
			err = fmt.Errorf("no response from %s: %w", r.URL.Host, ErrStalled)
		}
		return nil, err
	}
	response.Body = body{watch.Reader(response.Body), response.Body, watch}
	return response, nil
}

type body struct {
	io.Reader
	io.Closer
	watch *Watch
}

func (b body) Close() error {
	defer b.watch.Close()
	return b.Closer.Close()
}
