package download_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"roost/images/download"
	"roost/images/sleep"
	"roost/images/stall"
)

const size = 20_000

func content() []byte {
	var b []byte
	for i := 0; len(b) < size; i++ {
		b = fmt.Appendln(b, i)
	}
	return b[:size]
}

// fault changes the correct response to a request.
type fault func(*http.Request, *http.Response)

// then ends the body after n bytes, and continues with rest.
func then(n int64, response *http.Response, rest io.Reader) {
	response.Body = io.NopCloser(io.MultiReader(io.LimitReader(response.Body, n), rest))
}

func cut(n int64) fault {
	return func(_ *http.Request, response *http.Response) {
		then(n, response, iotest.ErrReader(io.ErrUnexpectedEOF))
	}
}

type blocked struct{ ctx context.Context }

func (b blocked) Read([]byte) (int, error) {
	<-b.ctx.Done()
	return 0, b.ctx.Err()
}

func hang(n int64) fault {
	return func(r *http.Request, response *http.Response) { then(n, response, blocked{r.Context()}) }
}

func status(code int) fault {
	return func(_ *http.Request, response *http.Response) { response.StatusCode = code }
}

func header(name, value string) fault {
	return func(_ *http.Request, response *http.Response) { response.Header.Set(name, value) }
}

func ignoreRange(_ *http.Request, response *http.Response) {
	response.StatusCode = http.StatusOK
	response.ContentLength = size
	response.Body = io.NopCloser(bytes.NewReader(content()))
}

func both(first, second fault) fault {
	return func(r *http.Request, response *http.Response) {
		first(r, response)
		second(r, response)
	}
}

// source has one fault in each of its first responses, and logs its requests.
func source(name string, log *[]string, faults ...fault) download.Source {
	return download.Source{Name: name, Open: func(ctx context.Context, at *download.Position) (io.ReadCloser, error) {
		*log = append(*log, fmt.Sprint(name, at.Offset))
		request := httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil)
		at.SetRange(request.Header)
		recorder := httptest.NewRecorder()
		recorder.Header().Set("ETag", `"1"`)
		http.ServeContent(recorder, request, "", time.Time{}, bytes.NewReader(content()))
		response := recorder.Result()
		if len(faults) > 0 {
			faults[0](request, response)
			faults = faults[1:]
		}
		return at.Accept(response)
	}}
}

func TestFaults(t *testing.T) {
	type faults = []fault
	again := both(ignoreRange, cut(5000))
	for name, c := range map[string]struct {
		download.Download
		a, b     faults // b is a second source, unless it is nil
		requests string
		took     time.Duration
		want     error
	}{
		"no fault": {requests: "a0"},
		"progress resets the retries": {
			a: faults{cut(5000), cut(0), cut(0), cut(5000), cut(0)}, took: 4 * time.Second,
			requests: "a0 a5000 a5000 a5000 a10000 a10000",
		},
		"a few bytes each time": {
			a: faults{cut(1), cut(1), cut(1)}, requests: "a0 a1 a2", want: io.ErrUnexpectedEOF,
		},
		"stall": {a: faults{hang(5000)}, requests: "a0 a5000", took: 30 * time.Second},
		"stalls for ever": {
			a: faults{hang(0), hang(0), hang(0)}, requests: "a0 a0 a0", took: 93 * time.Second, want: stall.ErrStalled,
		},
		"range ignored": {a: faults{cut(5000), ignoreRange}, requests: "a0 a5000"},
		"repeated bytes are no progress": {
			a: faults{again, again, again, again}, requests: "a0 a5000 a5000 a5000", took: 3 * time.Second,
			want: io.ErrUnexpectedEOF,
		},
		"other range": {
			a:        faults{cut(5000), header("Content-Range", "bytes 0-19999/20000")},
			requests: "a0 a5000", want: download.ErrCannotResume,
		},
		"range refused": {a: faults{cut(5000), status(416)}, requests: "a0 a5000", want: download.ErrCannotResume},
		"size changed": {
			a:        faults{cut(5000), header("Content-Range", "bytes 5000-29999/30000")},
			requests: "a0 a5000", want: download.ErrCannotResume,
		},
		"wrong size":                 {Download: download.Download{Size: 7}, requests: "a0", want: download.ErrSize},
		"partial file":               {Download: download.Download{Offset: 7}, requests: "a7"},
		"complete file":              {Download: download.Download{Offset: size, Size: size}},
		"complete, of unknown size":  {Download: download.Download{Offset: size}, requests: "a20000"},
		"validator of fixed content": {a: faults{cut(5000), header("ETag", `"2"`)}, requests: "a0 a5000"},
		"same validator": {
			Download: download.Download{Mutable: true}, a: faults{cut(5000)}, requests: "a0 a5000",
		},
		"other validator": {
			Download: download.Download{Mutable: true}, a: faults{cut(5000), header("ETag", `"2"`)},
			requests: "a0 a5000", want: download.ErrCannotResume,
		},
		"no validator": {
			Download: download.Download{Mutable: true}, a: faults{both(cut(5000), header("ETag", ""))},
			requests: "a0", want: download.ErrCannotResume,
		},
		"Retry-After": {
			a: faults{both(status(429), header("Retry-After", "7"))}, requests: "a0 a0", took: 7 * time.Second,
		},
		"long Retry-After": {
			a: faults{both(status(503), header("Retry-After", "3600"))}, requests: "a0 a0", took: time.Minute,
		},
		"first source refuses": {a: faults{status(404)}, b: faults{cut(5000)}, requests: "a0 b0 b5000"},
		"sources take turns": {
			a: faults{cut(5000), status(503)}, b: faults{status(503)}, requests: "a0 a5000 b5000 a5000",
			took: 2 * time.Second,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var log []string
				d := c.Download
				d.Retries = 2
				d.Backoff = sleep.Backoff{First: time.Second, Max: time.Minute}
				d.Sources = []download.Source{source("a", &log, c.a...)}
				if c.b != nil {
					d.Sources = append(d.Sources, source("b", &log, c.b...))
				}
				start := time.Now()
				r := d.Open(t.Context())
				defer r.Close()
				got, err := io.ReadAll(r)
				if !errors.Is(err, c.want) || err == nil && !bytes.Equal(got, content()[d.Offset:]) {
					t.Errorf("got %d bytes and %v, want %v", len(got), err, c.want)
				}
				if requests := strings.Join(log, " "); requests != c.requests || time.Since(start) != c.took {
					t.Errorf("requests %q in %v, want %q in %v", requests, time.Since(start), c.requests, c.took)
				}
			})
		})
	}
}

func TestErrorNamesEachSource(t *testing.T) {
	var log []string
	sources := []download.Source{source("a", &log, status(404)), source("b", &log, status(503), status(503))}
	err := download.Download{Sources: sources, Retries: 1}.Open(t.Context()).Connect()
	if want := "a: 404 Not Found\nb: 503 Service Unavailable (after 2 attempts)"; fmt.Sprint(err) != want {
		t.Errorf("got %q, want %q", err, want)
	}
}

func TestCancelEndsTheBackoff(t *testing.T) {
	var log []string
	interrupted := errors.New("interrupted")
	ctx, cancel := context.WithCancelCause(t.Context())
	err := download.Download{
		Sources: []download.Source{source("a", &log, status(503))}, Retries: 1,
		Backoff: sleep.Backoff{First: time.Hour, Max: time.Hour}, Retrying: func(error) { cancel(interrupted) },
	}.Open(ctx).Connect()
	if err != interrupted {
		t.Errorf("got %v", err)
	}
}
