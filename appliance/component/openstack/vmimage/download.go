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
	"time"

	"roost/appliance/api"
	"roost/appliance/linux/egress"
	"roost/images/download"
	"roost/images/sleep"
	"roost/images/stall"
)

const (
	maxRetries  = 8 // without progress, after which a download fails; they take about four minutes
	maxRestarts = 2 // times that a download starts over because it cannot be resumed
)

// download completes the staged file of a source. It resumes after a failure, as long as attempts make progress.
func (im *Importer) download(ctx context.Context, s Source, report progress) error {
	if u, err := url.Parse(s.Location); err == nil && u.Scheme == "file" {
		return im.copyFile(s, u.Path, report)
	}
	if !s.hasChecksum() { // nothing would detect that the file has changed since
		im.discard(s)
	}
	source := im.source(s.Location)
	err := im.fetch(ctx, s, source, report)
	for restarts := 0; errors.Is(err, download.ErrCannotResume); restarts++ {
		if im.isComplete(ctx, s) { // some servers refuse a range after the end without stating the size
			return nil
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		im.discard(s)
		if restarts == maxRestarts {
			break
		}
		err = im.fetch(ctx, s, source, report)
	}
	if err != nil {
		return fmt.Errorf("cannot download %s: %w", redact(s.Location), err)
	}
	return nil
}

func (s Source) hasChecksum() bool { return s.SHA256 != "" || s.SHA512 != "" }

// isComplete reports whether the staged file has the expected checksum.
func (im *Importer) isComplete(ctx context.Context, s Source) bool {
	if !s.hasChecksum() {
		return false
	}
	_, err := im.verify(ctx, s)
	return err == nil
}

// source returns the server of a URL. It is not retried before it has responded with the file, so that a wrong URL or
// a missing route is reported at once.
func (im *Importer) source(location string) download.Source {
	started := false
	open := func(ctx context.Context, at *download.Position) (io.ReadCloser, error) {
		body, err := im.request(ctx, location, at)
		if err != nil && !started {
			return nil, download.Permanent(err)
		}
		started = true
		return body, err
	}
	return download.Source{Open: open}
}

// fetch appends the rest of a file to the staged one.
func (im *Importer) fetch(ctx context.Context, s Source, source download.Source, report progress) error {
	r := download.Download{
		Sources: []download.Source{source}, Offset: im.staged(s), Mutable: !s.hasChecksum(),
		Retries: maxRetries, Backoff: sleep.Backoff{First: 2 * time.Second, Max: time.Minute},
	}.Open(ctx)
	defer r.Close()
	if err := r.Connect(); err != nil {
		return err
	}
	total := r.Size()
	return im.stage(s, r, total, func(done int64) { report(api.VMImageDownloading, done, total) })
}

// request requests a file from a position.
func (im *Importer) request(ctx context.Context, location string, at *download.Position) (io.ReadCloser, error) {
	header := http.Header{}
	at.SetRange(header)
	response, err := im.get(ctx, location, header)
	if err != nil {
		return nil, err
	}
	body, err := at.Accept(response)
	switch _, isStatus := errors.AsType[*download.StatusError](err); {
	case isStatus && download.IsPermanent(err):
		return nil, fmt.Errorf("the server returned %w; check the URL", err)
	case isStatus:
		return nil, fmt.Errorf("the server returned %w", err)
	}
	return body, err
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
