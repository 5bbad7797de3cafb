package vmimage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux/egress"
	"roost/images/sleep"
	"roost/images/stall"
)

// maxFailures is the number of attempts without progress after which a download fails. They take about four minutes.
const maxFailures = 9

// statusError is an HTTP status that a retry would get again.
type statusError struct{ error }

// transfer is the state of a download between its attempts.
type transfer struct {
	validator string // for If-Range
	started   bool   // the server has begun to send the file
	restarts  int    // times that it has sent the file from its start again
}

// download completes the staged file of a source. It resumes after a failure, as long as attempts make progress.
func (im *Importer) download(ctx context.Context, s Source, report progress) error {
	if u, err := url.Parse(s.Location); err == nil && u.Scheme == "file" {
		return im.copyFile(s, u.Path, report)
	}
	if s.SHA256 == "" && s.SHA512 == "" { // nothing would detect that the file has changed since
		im.discard(s)
	}
	var t transfer
	for failures, most := 0, im.staged(s); ; failures++ {
		err := im.fetch(ctx, s, &t, report)
		if err == nil {
			return nil
		}
		if have := im.staged(s); have > most {
			failures, most = 0, have
		}
		final := isRefusal(err) || errors.Is(err, errNoSpace) || errors.As(err, new(statusError)) || ctx.Err() != nil
		if final || !t.started || t.restarts > 1 || failures == maxFailures ||
			failures > 0 && !sleep.For(ctx, min(time.Second<<failures, time.Minute)) {
			return fmt.Errorf("cannot download %s: %w", redact(s.Location), err)
		}
	}
}

// fetch requests the rest of a file once.
func (im *Importer) fetch(ctx context.Context, s Source, t *transfer, report progress) error {
	have, header := im.staged(s), http.Header{}
	if have > 0 {
		header.Set("Range", fmt.Sprintf("bytes=%d-", have))
		if t.validator != "" {
			header.Set("If-Range", t.validator)
		}
	}
	response, err := im.get(ctx, s.Location, header)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	switch code := response.StatusCode; {
	case code == http.StatusRequestedRangeNotSatisfiable && have > 0:
		return nil // it is complete, or the checksum will differ
	case code == http.StatusOK && have > 0:
		im.discard(s)
		have, t.restarts = 0, t.restarts+1
	case code == http.StatusOK:
	case code == http.StatusPartialContent &&
		strings.HasPrefix(response.Header.Get("Content-Range"), fmt.Sprintf("bytes %d-", have)):
	case code >= 500 || code == http.StatusTooManyRequests:
		return fmt.Errorf("the server returned status %d", code)
	default:
		return statusError{fmt.Errorf("the server returned %d %s; check the URL", code, http.StatusText(code))}
	}
	t.started, t.validator = true, response.Header.Get("Last-Modified")
	if tag := response.Header.Get("ETag"); strings.HasPrefix(tag, `"`) { // If-Range does not accept a weak one
		t.validator = tag
	}
	total := int64(0)
	if response.ContentLength > 0 {
		total = have + response.ContentLength
	}
	return im.stage(s, response.Body, total, func(done int64) { report(api.VMImageDownloading, done, total) })
}

func (im *Importer) copyFile(s Source, path string, report progress) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	total, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	have := im.staged(s)
	return im.stage(s, io.NewSectionReader(file, have, max(total-have, 0)), total,
		func(done int64) { report(api.VMImageDownloading, done, total) })
}

// get sends a request through the host's proxy. Its errors do not contain the URL, which may have credentials.
func (im *Importer) get(ctx context.Context, location string, header http.Header) (*http.Response, error) {
	transport, err := im.Egress.Transport(egress.Options{Guard: egress.Guard{Allow: im.Allow}})
	if err != nil {
		return nil, err
	}
	client := http.Client{Transport: stall.Transport(transport, stall.DefaultTimeout)}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, location, nil)
	if err != nil {
		return nil, errors.New("the URL is invalid")
	}
	request.Header = header
	response, err := client.Do(request)
	return response, cmp.Or(errors.Unwrap(err), err)
}

// IsURL reports whether the site can download from a location.
func IsURL(location string) bool {
	u, err := url.Parse(location)
	return err == nil && u.Host != "" && (u.Scheme == "http" || u.Scheme == "https")
}

// redact returns a location without the parts of a URL that may have credentials.
func redact(location string) string {
	if u, err := url.Parse(location); err == nil && u.Host != "" {
		location = (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String()
	}
	return api.Sanitize(location, 250)
}
