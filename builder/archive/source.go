package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"time"

	"roost/images/download"
	"roost/images/sleep"
)

// Source fetches from a mirror into a cache. Cache and Mirror are required; the other fields have usable zero values.
type Source struct {
	Mirror  Mirror
	Cache   *Cache
	Offline bool // use only the cache
	Workers int  // concurrent transfers; 0 means 8
	// Stall is the time without progress after which a transfer is aborted and retried; 0 means 30 s.
	Stall time.Duration
	// Tries is the maximum number of consecutive attempts without progress; 0 means 5.
	Tries int
	// Backoff follows an attempt that has received nothing; zero means 0.5 s, doubling up to 16 s, with jitter.
	Backoff   sleep.Backoff
	Transport http.RoundTripper // nil means HTTP with the environment's proxies, and file URLs
	Now       func() time.Time  // nil means time.Now
	Progress  func(Progress)    // called about ten times a second, never concurrently; may be nil
	Log       *slog.Logger      // retries and fallbacks; nil for none
}

// session is one call's view of a Source with the defaults filled in.
type session struct {
	Source
	client *http.Client
	meter  *meter
}

func (s *Source) start() *session {
	run := &session{Source: *s}
	if run.Workers <= 0 {
		run.Workers = 8
	}
	if run.Tries <= 0 {
		run.Tries = 5
	}
	if run.Backoff == (sleep.Backoff{}) {
		run.Backoff = sleep.Backoff{First: 500 * time.Millisecond, Max: 16 * time.Second, Jitter: true}
	}
	if run.Now == nil {
		run.Now = time.Now
	}
	if run.Log == nil {
		run.Log = slog.New(slog.DiscardHandler)
	}
	if run.Transport == nil {
		run.Transport = newTransport(run.Workers, run.Mirror.apt.proxy)
	}
	run.client = &http.Client{Transport: run.Transport, CheckRedirect: checkRedirect}
	run.meter = &meter{report: s.Progress}
	return run
}

func (s *session) close() { s.client.CloseIdleConnections() }

// checkRedirect rejects redirects to local files and from https to http.
func checkRedirect(next *http.Request, via []*http.Request) error {
	from := via[len(via)-1].URL
	to := next.URL
	if len(via) >= 10 || to.Scheme != "https" && (to.Scheme != "http" || from.Scheme != "http") {
		return download.Permanent(fmt.Errorf("it redirects to %s, which is not followed", to.Redacted()))
	}
	return nil
}

// newTransport disables transparent decompression, which would change a body's length and digest.
func newTransport(workers int, proxy func(*http.Request) (*url.URL, error)) *http.Transport {
	t := &http.Transport{
		Proxy:               proxy,
		DialContext:         (&net.Dialer{Timeout: 10 * time.Second}).DialContext,
		TLSHandshakeTimeout: 10 * time.Second,
		DisableCompression:  true,
		MaxIdleConnsPerHost: workers,
		ForceAttemptHTTP2:   true,
	}
	t.RegisterProtocol("file", http.NewFileTransport(http.Dir("/")))
	return t
}

// isGone reports whether err means that the mirror does not have the file.
func isGone(err error) bool {
	status, ok := errors.AsType[*download.StatusError](err)
	return ok && (status.Code == http.StatusNotFound || status.Code == http.StatusGone)
}

// newDownload returns the download of a file that each of the URLs has.
func (s *session) newDownload(urls []*url.URL, tries int) download.Download {
	d := download.Download{
		Stall: s.Stall, Retries: tries - 1, Backoff: s.Backoff,
		Retrying: func(cause error) { s.Log.Warn("transfer interrupted, trying again", "cause", cause) },
	}
	for _, u := range urls {
		open := func(ctx context.Context, at *download.Position) (io.ReadCloser, error) { return s.get(ctx, u, at) }
		d.Sources = append(d.Sources, download.Source{Name: u.Redacted(), Open: open})
	}
	return d
}

// get requests u from a position.
func (s *session) get(ctx context.Context, u *url.URL, at *download.Position) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return nil, download.Permanent(err)
	}
	request.Header.Set("User-Agent", "roost")
	if l := findLogin(s.Mirror.logins, u); l != nil && u.User == nil {
		request.SetBasicAuth(l.user, l.password)
	}
	at.SetRange(request.Header)
	response, err := s.client.Do(request)
	if wrapped, ok := errors.AsType[*url.Error](err); ok { // it repeats the URL, which the reader adds
		return nil, wrapped.Err
	}
	if err != nil {
		return nil, err
	}
	return at.Accept(response)
}

// readMutable passes a file of unknown digest to consume. If its download cannot be resumed, it calls consume again
// with the entire file, from the next URL.
func (s *session) readMutable(
	ctx context.Context, urls []*url.URL, tries int, consume func(*download.Reader) error,
) error {
	for n := 1; ; n++ {
		d := s.newDownload(urls, tries)
		d.Mutable = true
		r := d.Open(ctx)
		err := consume(r)
		r.Close()
		if !errors.Is(err, download.ErrCannotResume) || n >= tries*len(urls) {
			return err
		}
		d.Retrying(err)
		if !s.Backoff.Wait(ctx, n-1) {
			return context.Cause(ctx)
		}
		urls = slices.Concat(urls[1:], urls[:1])
	}
}

// appender writes a download to a file in the cache, and reports the progress.
type appender struct {
	*session
	name   string
	file   *os.File
	offset int64
	limit  int64 // limit of the file's size
}

var errTooLong = errors.New("received more than the expected")

func (a *appender) Write(p []byte) (int, error) {
	if a.offset+int64(len(p)) > a.limit {
		return 0, download.Permanent(fmt.Errorf("%w %d bytes", errTooLong, a.limit))
	}
	n, err := a.file.WriteAt(p, a.offset)
	a.offset += int64(n)
	a.meter.add(a.name, int64(n))
	if err != nil {
		return n, explainFull(err, a.Cache.dir)
	}
	return n, nil
}

func (a *appender) receive(r io.Reader) error {
	_, err := io.CopyBuffer(a, r, make([]byte, 128<<10))
	return err
}
