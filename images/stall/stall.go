// Package stall gives up peers that hold the line without sending.
//
// What a transfer may take in all is unknown: it depends on size and line. What is known is that a peer that sends
// nothing for half a minute will not go on. Only the time in which this side waits counts, so a slow consumer is never
// taken for a stalled peer.
package stall

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"
)

// DefaultTimeout is how long a peer may leave this side waiting, where nobody says otherwise.
const DefaultTimeout = 30 * time.Second

// leastBytes have to come within one stall time; less is a peer that holds the line without moving.
const leastBytes = 4096

// ErrStalled says that a peer was given up.
var ErrStalled = errors.New("the other side stopped sending")

// Watch cancels a connection that has been waited for too long. It is for one goroutine.
type Watch struct {
	Context context.Context // of the connection
	Moved   bool            // enough came in time at least once

	cancel  context.CancelCauseFunc
	stall   time.Duration
	left    time.Duration // to wait for the next leastBytes
	bytes   int
	started time.Time
	timer   *time.Timer
}

// NewWatch watches a connection below ctx. Close ends it.
func NewWatch(ctx context.Context, stall time.Duration) *Watch {
	w := &Watch{stall: stall, left: stall}
	w.Context, w.cancel = context.WithCancelCause(ctx)
	return w
}

// Start begins a wait.
func (w *Watch) Start() {
	w.started = time.Now()
	w.timer = time.AfterFunc(w.left, func() { w.cancel(ErrStalled) })
}

// Stop ends the wait, which brought n bytes, and reports whether the time was up.
func (w *Watch) Stop(n int) (stalled bool) {
	w.timer.Stop()
	w.bytes += n
	w.left -= time.Since(w.started)
	if w.bytes >= leastBytes {
		w.bytes, w.left, w.Moved = 0, w.stall, true
	}
	return errors.Is(context.Cause(w.Context), ErrStalled)
}

// Answered ends the wait for an answer, after which there is the whole time again.
func (w *Watch) Answered() (stalled bool) { return w.Stop(leastBytes) }

// Close cancels the connection.
func (w *Watch) Close() { w.cancel(nil) }

// Reader returns r, each read from which is a wait.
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

// Transport returns base (nil: http.DefaultTransport) for requests that read: one whose peer does not answer, or stops
// in the middle of its answer, fails with ErrStalled.
func Transport(base http.RoundTripper, stall time.Duration) http.RoundTripper {
	if base == nil {
		base = http.DefaultTransport
	}
	return transport{base, stall}
}

type transport struct {
	base  http.RoundTripper
	stall time.Duration
}

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	watch := NewWatch(r.Context(), t.stall)
	watch.Start()
	response, err := t.base.RoundTrip(r.WithContext(watch.Context))
	stalled := watch.Answered()
	if err != nil {
		watch.Close()
		if stalled {
			err = fmt.Errorf("no answer from %s: %w", r.URL.Host, ErrStalled)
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
