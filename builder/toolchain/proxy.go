package toolchain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/mod/module"
	"golang.org/x/mod/sumdb/dirhash"

	"roost/builder/archive"
	"roost/images/download"
	"roost/images/sleep"
)

// origin is the proxy that the module's import path points to. It is used for "direct" in GOPROXY.
const origin = "https://go.dev/dl/mod"

// setting returns a setting of the go command: from the environment, or from the file that go env -w writes.
func setting(name string) string {
	if value := os.Getenv(name); value != "" {
		return value
	}
	file := os.Getenv("GOENV")
	if file == "" {
		dir, err := os.UserConfigDir()
		if err != nil {
			return "" // no home directory, so no settings file
		}
		file = filepath.Join(dir, "go", "env")
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return "" // like the go command, ignore a missing file and GOENV=off
	}
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(strings.TrimSpace(line), name+"="); ok {
			return value
		}
	}
	return ""
}

// tryProxies calls try with each proxy in turn, like the go command: it falls back to the next after "not found", or
// after any error if the separator is "|". If no proxy is configured, toolchains come from their origin.
func tryProxies(try func(base *url.URL) error) error {
	list := cmp.Or(setting("GOPROXY"), "direct")
	if module.MatchPrefixPatterns(cmp.Or(setting("GONOPROXY"), setting("GOPRIVATE")), modulePath) {
		list = "direct"
	}
	var failed error
	for list != "" {
		name := list
		rest := ""
		separator := byte(',')
		if i := strings.IndexAny(list, ",|"); i >= 0 {
			name = list[:i]
			rest = list[i+1:]
			separator = list[i]
		}
		list = rest
		name = strings.TrimSpace(name)
		switch name {
		case "":
			continue
		case "off":
			return errors.Join(failed, errors.New("download disabled by GOPROXY=off"))
		case "direct":
			name = origin
			list = ""
		}
		base, err := url.Parse(name)
		if err == nil {
			err = try(base)
		}
		if err == nil {
			return nil
		}
		failed = errors.Join(failed, err)
		if separator == ',' && !errors.Is(err, fs.ErrNotExist) {
			return failed
		}
	}
	return cmp.Or(failed, errors.New("GOPROXY lists no proxy"))
}

// fetch downloads a toolchain into the cache and verifies its checksum.
func (s *Store) fetch(ctx context.Context, m module.Version) (string, error) {
	want, err := s.sum(ctx, m)
	if err != nil {
		return "", err
	}
	// roost cache prune removes the leftovers of a killed build.
	partial := filepath.Join(s.Cache.Dir(), archive.SectionPartial)
	if err := os.MkdirAll(partial, 0o755); err != nil {
		return "", err
	}
	f, err := os.CreateTemp(partial, "toolchain-")
	if err != nil {
		return "", err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	err = tryProxies(func(base *url.URL) error {
		return s.download(ctx, base.JoinPath(m.Path, "@v", m.Version+".zip"), f)
	})
	if err != nil {
		return "", err
	}
	got, err := dirhash.HashZip(f.Name(), dirhash.Hash1)
	if err != nil {
		return "", fmt.Errorf("the download is not a module: %w", err)
	}
	if got != want {
		return "", fmt.Errorf("the download has checksum %s, want %s: do not trust its source (GOPROXY)", got, want)
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return "", err
	}
	err = s.Cache.PutEntry(Section, m.Version, func(w io.Writer) error {
		_, err := io.Copy(w, f)
		return err
	})
	if err != nil {
		return "", err
	}
	return s.Cache.Entry(Section, m.Version)
}

// download replaces the content of f with that of u.
func (s *Store) download(ctx context.Context, u *url.URL, f *os.File) error {
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	if err := f.Truncate(0); err != nil {
		return err
	}
	r := download.Download{
		Sources: []download.Source{source(u)}, Retries: 2,
		Backoff: sleep.Backoff{First: 500 * time.Millisecond, Max: time.Second, Jitter: true},
	}.Open(ctx)
	defer r.Close()
	_, err := io.Copy(f, progressReader{r, s.Progress})
	return err
}

// progressReader reports the progress of a download.
type progressReader struct {
	download *download.Reader
	report   func(done, total int64) // may be nil; total is -1 if it is unknown
}

func (r progressReader) Read(p []byte) (int, error) {
	n, err := r.download.Read(p)
	if n > 0 && r.report != nil {
		r.report(r.download.Offset(), cmp.Or(r.download.Size(), -1))
	}
	return n, err
}

// source returns the source for a URL of a proxy. Its error for a missing file is [fs.ErrNotExist].
func source(u *url.URL) download.Source {
	open := func(ctx context.Context, at *download.Position) (io.ReadCloser, error) {
		if u.Scheme == "file" {
			return openFile(filepath.FromSlash(u.Path), at.Offset)
		}
		return get(ctx, u, at)
	}
	return download.Source{Name: u.Redacted(), Open: open}
}

func openFile(path string, offset int64) (io.ReadCloser, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, download.Permanent(err)
	}
	if _, err := f.Seek(offset, io.SeekStart); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func get(ctx context.Context, u *url.URL, at *download.Position) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return nil, download.Permanent(err)
	}
	at.SetRange(request.Header)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, cmp.Or(errors.Unwrap(err), err) // without the URL, which the reader adds
	}
	body, err := at.Accept(response)
	if response.StatusCode == http.StatusNotFound || response.StatusCode == http.StatusGone {
		return nil, fmt.Errorf("%w: %w", err, fs.ErrNotExist)
	}
	return body, err
}
