package download

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"roost/images/sleep"
	"roost/images/stall"
)

// minProgress is the number of new bytes that an attempt must receive to count as progress. It bounds the attempts at a
// server that sends a few bytes each time.
const minProgress = 4096

// Reader reads the content of a [Download] from its offset. It is not safe for concurrent use.
type Reader struct {
	ctx      context.Context // spans the download; Read cannot take a context
	download Download
	at       Position
	sources  []source // those that are not abandoned; the first is the current one
	failures []error  // errors of the abandoned sources
	err      error    // ends the download

	body  io.ReadCloser // nil between attempts
	watch *stall.Watch
	start int64 // offset at which the current attempt began
}

type source struct {
	Source
	failures int // consecutive attempts without progress
}

// Open returns a reader, which the caller must close. It sends no request yet.
func (d Download) Open(ctx context.Context) *Reader {
	r := &Reader{
		ctx: ctx, download: d, start: d.Offset,
		at: Position{Offset: d.Offset, size: d.Size, sizeGiven: d.Size > 0, mutable: d.Mutable},
	}
	for _, s := range d.Sources {
		r.sources = append(r.sources, source{Source: s})
	}
	if len(r.sources) == 0 {
		r.err = errors.New("the download has no source")
	}
	return r
}

// Offset returns the number of bytes that the caller has, including those that it had before.
func (r *Reader) Offset() int64 { return r.at.Offset }

// Size returns the size of the entire content, or 0 while it is unknown.
func (r *Reader) Size() int64 { return r.at.size }

// Source returns the name of the source that is in use, or "" if all have failed.
func (r *Reader) Source() string {
	if len(r.sources) == 0 {
		return ""
	}
	return r.sources[0].Name
}

// Resumed reports whether the caller has bytes that are not from the latest response.
func (r *Reader) Resumed() bool { return r.start > 0 }

// Connect waits until a source has responded, so that [Reader.Size] has its size. Read calls it too.
func (r *Reader) Connect() error {
	for r.err == nil && r.body == nil && !r.isComplete() {
		if err := r.open(); err != nil {
			r.err = r.prepareRetry(err)
		}
	}
	return r.err
}

func (r *Reader) isComplete() bool { return r.at.size > 0 && r.at.Offset >= r.at.size }

// open starts an attempt.
func (r *Reader) open() error {
	r.start = r.at.Offset
	r.at.skip = 0
	watch := stall.NewWatch(r.ctx, cmp.Or(r.download.Stall, stall.DefaultTimeout))
	watch.Start()
	body, err := r.sources[0].Open(watch.Context, &r.at)
	stalled := watch.Answered()
	if err == nil {
		r.body = body
		r.watch = watch
		return nil
	}
	watch.Close()
	if stalled && !IsPermanent(err) {
		return stall.ErrStalled
	}
	return err
}

// Read implements [io.Reader]. It does not cut off a response that is longer than the content should be.
func (r *Reader) Read(p []byte) (int, error) {
	for r.Connect() == nil {
		if r.body == nil {
			return 0, io.EOF
		}
		n, err := r.receive(p)
		if err != nil {
			r.disconnect()
			r.err = r.ended(err)
		}
		if n > 0 || len(p) == 0 {
			return n, nil
		}
	}
	return 0, r.err
}

// receive reads from the current response. It first discards what a server that ignores ranges sends again.
func (r *Reader) receive(p []byte) (int, error) {
	body := r.watch.Reader(r.body)
	if r.at.skip > 0 {
		n, err := io.CopyN(io.Discard, body, r.at.skip)
		r.at.skip -= n
		if err != nil {
			return 0, err
		}
	}
	n, err := body.Read(p)
	r.at.Offset += int64(n)
	return n, err
}

// ended handles the end of a response. It returns nil if another attempt follows.
func (r *Reader) ended(cause error) error {
	switch {
	case r.isComplete(): // how the connection ended does not matter
		return io.EOF
	case cause == io.EOF && r.at.size > 0:
		cause = io.ErrUnexpectedEOF
	case cause == io.EOF && r.at.skip > 0:
		cause = fmt.Errorf("%w: the file has changed", ErrCannotResume)
	case cause == io.EOF:
		return io.EOF
	}
	cause = fmt.Errorf("the download ended at byte %d: %w", r.at.Offset, cause)
	if r.at.mutable && r.at.validator == "" && r.at.Offset > 0 {
		cause = fmt.Errorf("%w; %w without an ETag or Last-Modified", cause, ErrCannotResume)
	}
	return r.prepareRetry(cause)
}

// prepareRetry selects the source of the next attempt, and waits for its time. It returns an error if there is none.
func (r *Reader) prepareRetry(cause error) error {
	if r.ctx.Err() != nil {
		return context.Cause(r.ctx)
	}
	s := r.sources[0]
	if s.Name != "" {
		cause = fmt.Errorf("%s: %w", s.Name, cause)
	}
	s.failures++
	switch {
	case IsPermanent(cause) || errors.Is(cause, ErrCannotResume):
		return r.abandon(cause)
	case r.at.Offset-r.start >= minProgress:
		r.sources[0].failures = 0
	case s.failures <= r.download.Retries:
		r.sources = append(slices.Delete(r.sources, 0, 1), s)
	case s.failures > 1:
		return r.abandon(fmt.Errorf("%w (after %d attempts)", cause, s.failures))
	default:
		return r.abandon(cause)
	}
	if r.download.Retrying != nil {
		r.download.Retrying(cause)
	}
	if r.at.Offset == r.start && !sleep.For(r.ctx, r.delay(s, cause)) {
		return context.Cause(r.ctx)
	}
	return nil
}

// delay returns the backoff after a failure of a source, or the longer time that the source has asked for.
func (r *Reader) delay(s source, cause error) time.Duration {
	delay := r.download.Backoff.Delay(s.failures - 1)
	if busy, ok := errors.AsType[Delayer](cause); ok {
		return max(delay, busy.RetryAfter())
	}
	return delay
}

// abandon removes the current source. It returns the errors of all sources if that was the last one.
func (r *Reader) abandon(cause error) error {
	r.failures = append(r.failures, cause)
	r.sources = r.sources[1:]
	if len(r.sources) > 0 {
		return nil
	}
	return errors.Join(r.failures...)
}

func (r *Reader) disconnect() {
	if r.body != nil {
		_ = r.body.Close() // only the data matters
		r.watch.Close()
		r.body = nil
	}
}

// Close ends the download. It always returns nil.
func (r *Reader) Close() error {
	r.disconnect()
	r.err = cmp.Or(r.err, errors.New("the download is closed"))
	return nil
}
