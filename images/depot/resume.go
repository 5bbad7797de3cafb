package depot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"roost/images/stall"
)

// opener opens some content at an offset.
type opener func(ctx context.Context, offset int64) (io.ReadCloser, error)

// retryPolicy defines the timeout, retry limit and backoff of transfers.
type retryPolicy struct {
	stall   time.Duration
	retries int
	pause   time.Duration
}

const maxPause = 30 * time.Second

func newRetryPolicy(o Options) retryPolicy {
	p := retryPolicy{stall: o.Stall, retries: o.Retries, pause: o.Pause}
	if p.stall <= 0 {
		p.stall = stall.DefaultTimeout
	}
	if p.retries <= 0 {
		p.retries = 5
	}
	if p.pause <= 0 {
		p.pause = time.Second
	}
	return p
}

// wait sleeps before retry number n (from 1), which cause triggered. It honors Retry-After, and otherwise backs off
// exponentially.
func (p retryPolicy) wait(ctx context.Context, n int, cause error) error {
	pause := min(p.pause<<min(n-1, 16), maxPause)
	var busy *busyError
	if errors.As(cause, &busy) {
		pause = busy.after
	}
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-timer.C:
		return nil
	}
}

// permanent reports whether a retry cannot succeed.
func permanent(err error) bool {
	for _, kind := range []error{
		ErrNotFound, ErrDenied, ErrCorrupt, ErrReadOnly, ErrNoSpace, errRealm, context.Canceled,
		context.DeadlineExceeded,
	} {
		if errors.Is(err, kind) {
			return true
		}
	}
	var busy *busyError
	return refused(err) || errors.As(err, &busy) && busy.after > maxBusy
}

// resumer reads content of a known size, and reconnects at the current offset when a connection breaks.
type resumer struct {
	ctx    context.Context // spans the transfer; Read cannot take a context
	open   opener
	retry  retryPolicy
	offset int64
	size   int64

	body     io.ReadCloser
	watch    *stall.Watch
	failures int // consecutive connections without progress
	err      error
}

// resume returns a reader of the content from offset up to size. It opens nothing before the first Read.
func resume(ctx context.Context, open opener, offset, size int64, p retryPolicy) *resumer {
	return &resumer{ctx: ctx, open: open, retry: p, offset: offset, size: size}
}

func (r *resumer) Read(p []byte) (int, error) {
	for r.err == nil {
		if r.body == nil {
			if r.offset >= r.size {
				r.err = io.EOF
			} else {
				r.err = r.connect()
			}
			continue
		}
		r.watch.Start()
		n, err := r.body.Read(p)
		stalled := r.watch.Stop(n)
		r.offset += int64(n)
		if r.watch.Moved {
			r.failures = 0
		}
		if err == nil && n > 0 {
			return n, nil
		}
		switch {
		case err != nil && r.offset >= r.size:
			r.err = io.EOF // all bytes arrived, so ignore how the connection ended
		case err != nil:
			if err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			if stalled {
				err = ErrStalled
			}
			r.err = r.failed(err)
		}
		if n > 0 {
			return n, nil
		}
	}
	return 0, r.err
}

// failed closes the connection and waits for the next attempt. It returns an error if there is no next attempt.
func (r *resumer) failed(cause error) error {
	r.disconnect()
	if permanent(cause) && r.ctx.Err() == nil {
		return cause
	}
	if err := context.Cause(r.ctx); err != nil {
		return err
	}
	r.failures++
	if r.failures > r.retry.retries {
		return fmt.Errorf("gave up at byte %d of %d after %d attempts: %w", r.offset, r.size, r.failures, cause)
	}
	return r.retry.wait(r.ctx, r.failures, cause)
}

func (r *resumer) connect() error {
	watch := stall.NewWatch(r.ctx, r.retry.stall)
	watch.Start()
	body, err := r.open(watch.Context, r.offset)
	if stalled := watch.Answered(); err != nil {
		watch.Close()
		if stalled {
			err = ErrStalled
		}
		return r.failed(err)
	}
	watch.Moved = false // a response header alone is not progress
	r.body, r.watch = body, watch
	return nil
}

func (r *resumer) disconnect() {
	if r.body != nil {
		_ = r.body.Close() // the digest verifies the content, so ignore the error
		r.watch.Close()
		r.body, r.watch = nil, nil
	}
}

func (r *resumer) Close() error {
	r.disconnect()
	if r.err == nil {
		r.err = errors.New("reader is closed")
	}
	return nil
}
