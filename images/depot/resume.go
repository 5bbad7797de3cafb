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

// patience says when a peer has had its chance.
type patience struct {
	stall   time.Duration
	retries int
	pause   time.Duration
}

const maxPause = 30 * time.Second

func newPatience(o Options) patience {
	p := patience{stall: o.Stall, retries: o.Retries, pause: o.Pause}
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

// wait pauses before retry number n, which counts from 1 and is due to cause: as long as a busy registry asks, else
// longer each time.
func (p patience) wait(ctx context.Context, n int, cause error) error {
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

// permanent reports whether trying again cannot help.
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

// resumer reads content of a known size through connections that may break. It reopens at the offset reached.
type resumer struct {
	ctx      context.Context // of the whole transfer: a reader has no other way to take one
	open     opener
	patience patience
	offset   int64
	size     int64

	body     io.ReadCloser
	watch    *stall.Watch
	failures int // connections in a row that did not bring enough in time
	err      error
}

// resume returns a reader of the content from offset up to size. It opens nothing before the first Read.
func resume(ctx context.Context, open opener, offset, size int64, p patience) *resumer {
	return &resumer{ctx: ctx, open: open, patience: p, offset: offset, size: size}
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
			r.err = io.EOF // all that was promised is here, however the connection ended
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

// failed drops the connection and waits for the next attempt, or returns why there is none.
func (r *resumer) failed(cause error) error {
	r.disconnect()
	if permanent(cause) && r.ctx.Err() == nil {
		return cause
	}
	if err := context.Cause(r.ctx); err != nil {
		return err
	}
	r.failures++
	if r.failures > r.patience.retries {
		return fmt.Errorf("gave up at byte %d of %d after %d attempts: %w", r.offset, r.size, r.failures, cause)
	}
	return r.patience.wait(r.ctx, r.failures, cause)
}

func (r *resumer) connect() error {
	watch := stall.NewWatch(r.ctx, r.patience.stall)
	watch.Start()
	body, err := r.open(watch.Context, r.offset)
	if stalled := watch.Answered(); err != nil {
		watch.Close()
		if stalled {
			err = ErrStalled
		}
		return r.failed(err)
	}
	watch.Moved = false // an answer alone is no progress
	r.body, r.watch = body, watch
	return nil
}

func (r *resumer) disconnect() {
	if r.body != nil {
		_ = r.body.Close() // the content is judged by its digest, not by how the connection ended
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
