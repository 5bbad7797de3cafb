package depot

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"roost/images/download"
	"roost/images/release"
	"roost/images/sleep"
	"roost/images/stall"
)

// opener opens some content at an offset.
type opener func(ctx context.Context, offset int64) (io.ReadCloser, error)

// retryPolicy defines the timeout, retry limit and backoff of transfers.
type retryPolicy struct {
	stall   time.Duration
	retries int
	backoff sleep.Backoff
}

func newRetryPolicy(o Options) retryPolicy {
	return retryPolicy{
		stall:   cmp.Or(max(o.Stall, 0), stall.DefaultTimeout),
		retries: cmp.Or(max(o.Retries, 0), 5),
		backoff: sleep.Backoff{First: cmp.Or(max(o.Pause, 0), time.Second), Max: 30 * time.Second},
	}
}

// wait sleeps before retry number n (from 1), which cause triggered. It honors Retry-After.
func (p retryPolicy) wait(ctx context.Context, n int, cause error) error {
	pause := p.backoff.Delay(n - 1)
	if busy, ok := errors.AsType[*busyError](cause); ok {
		pause = busy.after
	}
	if !sleep.For(ctx, pause) {
		return context.Cause(ctx)
	}
	return nil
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

// resume returns a resuming reader of a blob from an offset. It opens nothing before the first Read.
func (d *Depot) resume(ctx context.Context, repository string, x release.Descriptor, offset int64) io.ReadCloser {
	open := func(ctx context.Context, at *download.Position) (io.ReadCloser, error) {
		body, err := d.storage.blob(ctx, repository, x, at)
		if ctx.Err() == nil && permanent(err) { // a stall cancels ctx
			return nil, download.Permanent(err)
		}
		return body, err
	}
	return download.Download{
		Sources: []download.Source{{Open: open}}, Offset: offset, Size: x.Size,
		Stall: d.retry.stall, Retries: d.retry.retries, Backoff: d.retry.backoff,
	}.Open(ctx)
}
