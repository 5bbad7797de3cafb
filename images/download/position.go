package download

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Position is the point at which a download continues.
type Position struct {
	Offset int64 // offset of the next byte

	size      int64 // size of the entire content; 0 if unknown
	sizeGiven bool  // size is from the caller, and not from an earlier response
	mutable   bool
	validator string // ETag and Last-Modified of the response with the first byte
	skip      int64  // bytes of the current response that precede Offset
}

// SetRange makes a request ask for the content from the position.
func (p *Position) SetRange(header http.Header) {
	if p.Offset > 0 {
		header.Set("Range", fmt.Sprintf("bytes=%d-", p.Offset))
	}
}

// Accept returns the body of a response if it continues the content, and closes it otherwise.
func (p *Position) Accept(response *http.Response) (io.ReadCloser, error) {
	if p.isEnd(response) {
		response.Body.Close()
		return http.NoBody, nil
	}
	if err := p.check(response); err != nil {
		response.Body.Close()
		return nil, err
	}
	return response.Body, nil
}

// isEnd reports whether a response states that content of unknown size ends at the position.
func (p *Position) isEnd(response *http.Response) bool {
	return p.size == 0 && !p.mutable && response.StatusCode == http.StatusRequestedRangeNotSatisfiable &&
		response.Header.Get("Content-Range") == fmt.Sprintf("bytes */%d", p.Offset)
}

func (p *Position) check(response *http.Response) error {
	start, size, err := p.extent(response)
	if err != nil {
		return err
	}
	validator := response.Header.Get("ETag") + response.Header.Get("Last-Modified")
	differs := size >= 0 && p.size > 0 && size != p.size
	switch {
	case differs && p.sizeGiven:
		return Permanent(fmt.Errorf("%w: the file has %d bytes, want %d", ErrSize, size, p.size))
	case p.Offset == 0:
		p.validator = validator
	case differs, size >= 0 && size < p.Offset, p.mutable && (validator == "" || validator != p.validator):
		return fmt.Errorf("%w: the file has changed", ErrCannotResume)
	}
	if !p.sizeGiven && (size >= 0 || p.Offset == 0) {
		p.size = max(size, 0)
	}
	p.skip = p.Offset - start
	return nil
}

// extent returns the offset at which a response starts, and the size of the entire content, or -1.
func (p *Position) extent(response *http.Response) (start, size int64, err error) {
	switch code := response.StatusCode; {
	case code == http.StatusOK:
		return 0, response.ContentLength, nil
	case code == http.StatusPartialContent && p.Offset > 0:
		header := response.Header.Get("Content-Range")
		if !strings.HasPrefix(header, fmt.Sprintf("bytes %d-", p.Offset)) {
			return 0, 0, fmt.Errorf("%w: asked for the bytes from %d, got %.60q", ErrCannotResume, p.Offset, header)
		}
		_, total, _ := strings.Cut(header, "/")
		size, err := strconv.ParseInt(total, 10, 64)
		if err != nil {
			size = -1
		}
		return p.Offset, size, nil
	case code == http.StatusRequestedRangeNotSatisfiable && p.Offset > 0:
		return 0, 0, fmt.Errorf("%w: the server refuses the bytes from %d", ErrCannotResume, p.Offset)
	}
	return 0, 0, statusError(response)
}

// StatusError is an unsuccessful HTTP response.
type StatusError struct {
	Code  int
	after time.Duration
}

// maxRetryAfter limits the delay that a server can ask for.
const maxRetryAfter = 60 // seconds

func statusError(response *http.Response) error {
	seconds, _ := strconv.Atoi(response.Header.Get("Retry-After")) // the backoff applies without a number
	seconds = min(max(seconds, 0), maxRetryAfter)
	e := &StatusError{Code: response.StatusCode, after: time.Duration(seconds) * time.Second}
	if e.Code >= 500 || e.Code == http.StatusTooManyRequests || e.Code == http.StatusRequestTimeout {
		return e
	}
	return Permanent(e)
}

func (e *StatusError) Error() string { return fmt.Sprintf("%d %s", e.Code, http.StatusText(e.Code)) }

// RetryAfter implements [Delayer].
func (e *StatusError) RetryAfter() time.Duration { return e.after }
