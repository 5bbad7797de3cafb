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

	"golang.org/x/mod/module"
	"golang.org/x/mod/sumdb/dirhash"

	"roost/builder/archive"
	"roost/images/stall"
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
		name, rest, separator := list, "", byte(',')
		if i := strings.IndexAny(list, ",|"); i >= 0 {
			name, rest, separator = list[:i], list[i+1:], list[i]
		}
		list = rest
		name = strings.TrimSpace(name)
		switch name {
		case "":
			continue
		case "off":
			return errors.Join(failed, errors.New("download disabled by GOPROXY=off"))
		case "direct":
			name, list = origin, ""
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

// attempts is the maximum number of consecutive attempts without progress.
const attempts = 3

// download writes the content of u to f, and resumes after a broken connection.
func (s *Store) download(ctx context.Context, u *url.URL, f *os.File) error {
	var have int64
	for failures := 0; ; {
		n, err := s.attempt(ctx, u, f, have)
		if err == nil || ctx.Err() != nil || errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if failures++; n > have {
			failures = 0
		}
		if failures == attempts {
			return err
		}
		have = n
	}
}

// attempt downloads the bytes after the first have into f, and returns the new size of f.
func (s *Store) attempt(ctx context.Context, u *url.URL, f *os.File, have int64) (int64, error) {
	body, from, total, err := open(ctx, u, have)
	if err != nil {
		return have, err
	}
	defer body.Close()
	if _, err := f.Seek(from, io.SeekStart); err != nil {
		return have, err
	}
	if err := f.Truncate(from); err != nil {
		return have, err
	}
	w := &counter{w: f, done: from, total: total, progress: s.Progress}
	if _, err = io.Copy(w, body); err == nil && total >= 0 && w.done != total {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		err = fmt.Errorf("cannot read %s: %w", u.Redacted(), err)
	}
	return w.done, err
}

type counter struct {
	w           io.Writer
	done, total int64
	progress    func(done, total int64)
}

func (c *counter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.done += int64(n)
	if c.progress != nil {
		c.progress(c.done, c.total)
	}
	return n, err
}

// open opens u at offset, or at 0 if the server does not support ranges. It returns the actual offset and the total
// size, which is -1 if unknown.
func open(ctx context.Context, u *url.URL, offset int64) (body io.ReadCloser, from, total int64, err error) {
	if u.Scheme == "file" {
		f, err := os.Open(filepath.FromSlash(u.Path))
		return f, 0, -1, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return nil, 0, 0, err
	}
	if offset > 0 {
		request.Header.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	}
	client := http.Client{Transport: stall.Transport(nil, stall.DefaultTimeout)}
	response, err := client.Do(request)
	if err != nil {
		return nil, 0, 0, err
	}
	switch response.StatusCode {
	case http.StatusOK:
		return response.Body, 0, response.ContentLength, nil
	case http.StatusPartialContent:
		return response.Body, offset, offset + response.ContentLength, nil
	case http.StatusNotFound, http.StatusGone:
		err = fs.ErrNotExist
	default:
		err = errors.New("the server rejected the request")
	}
	return nil, 0, 0, errors.Join(fmt.Errorf("%s: %s: %w", u.Redacted(), response.Status, err), response.Body.Close())
}
