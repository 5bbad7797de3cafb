// Package download reads content over connections that break or stall, and resumes where they ended.
//
// A [Source] sends one request, with its own transport and credentials. A [Reader] calls the sources of a [Download] as
// often as necessary. The caller stores the bytes, limits their number and verifies their digest.
//
// Promises:
//   - A reader returns io.EOF only at the end of the content, and never returns a byte twice.
//   - A response continues the content only if its range, its size and, for content that may change, its validator fit.
//     A server that ignores ranges costs traffic, but works.
//   - A source is abandoned only after a permanent error or repeated attempts without progress. The final error has the
//     last error of each source.
//
// The package imports little, because the initrd uses it.
//
// Rejected: a transport that resumes by itself (it could neither change to another mirror nor continue a partial file).
package download

import (
	"context"
	"errors"
	"io"
	"time"

	"roost/images/sleep"
)

// Download describes some content and how to get it. Only Sources is required.
type Download struct {
	// Sources have the same content. A source is used for as long as it makes progress, and then the next one.
	Sources []Source
	Offset  int64 // number of bytes that the caller has already
	Size    int64 // bytes of the entire content; 0 if unknown
	// Mutable means that the content may change, and that no digest would detect a mix of two versions. Such content is
	// resumed only if the server sends the same ETag and Last-Modified again.
	Mutable bool

	Stall    time.Duration // time without progress after which a connection counts as broken; 0: 30 s
	Retries  int           // retries of each source, after consecutive attempts without progress
	Backoff  sleep.Backoff // after an attempt that has received nothing
	Retrying func(error)   // callback before each retry, with its cause; may be nil
}

// Source is a server or a file that has the content.
type Source struct {
	Name string // precedes the source's errors, unless it is empty
	// Open returns the content from a position. For HTTP, it calls [Position.SetRange] and [Position.Accept]. Its error
	// may be a [*PermanentError], or a [Delayer].
	Open func(ctx context.Context, at *Position) (io.ReadCloser, error)
}

// Errors that end the use of a source.
var (
	// ErrCannotResume means that only a download from the first byte can succeed.
	ErrCannotResume = errors.New("the download cannot be resumed")
	// ErrSize means that a source has content of another size than [Download.Size].
	ErrSize = errors.New("wrong size")
)

// PermanentError is a failure that another request to the same source would get again.
type PermanentError struct{ Err error }

// Permanent returns err as a [*PermanentError].
func Permanent(err error) error { return &PermanentError{err} }

// IsPermanent reports whether err has a [*PermanentError].
func IsPermanent(err error) bool {
	_, ok := errors.AsType[*PermanentError](err)
	return ok
}

func (e *PermanentError) Error() string { return e.Err.Error() }
func (e *PermanentError) Unwrap() error { return e.Err }

// Delayer is an error with which a server asks for a delay before the next request.
type Delayer interface {
	error
	RetryAfter() time.Duration
}
