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

// origin is the proxy that the module's import path names, which the word direct in GOPROXY stands for.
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
			return "" // a user without a home has set nothing there
		}
		file = filepath.Join(dir, "go", "env")
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return "" // as for the go command, a file that is not there, or off
	}
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(strings.TrimSpace(line), name+"="); ok {
			return value
		}
	}
	return ""
}

// tryProxies calls try with the address of one proxy after the other, as the go command does: the next has its turn
// when one answers that it does not have something, and, behind a "|", whatever went wrong. Where nobody has named one,
// toolchains come from their origin.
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
			return errors.Join(failed, errors.New("GOPROXY=off forbids to fetch it"))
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
	return cmp.Or(failed, errors.New("GOPROXY names no proxy"))
}

// fetch puts a toolchain into the cache, if it has the right sum.
func (s *Store) fetch(ctx context.Context, m module.Version) (string, error) {
	want, err := s.sum(ctx, m)
	if err != nil {
		return "", err
	}
	// What a killed build leaves there is removed by roost cache prune.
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
		return "", fmt.Errorf("what came is no module: %w", err)
	}
	if got != want {
		return "", fmt.Errorf("what came has the sum %s, not %s: do not trust where it came from (GOPROXY)", got, want)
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

// attempts is how many connections in a row may bring nothing.
const attempts = 3

// download writes what is at u into f, and goes on where a connection broke.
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

// attempt asks for what f lacks behind its first bytes, and returns how many it has then.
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

// open opens what is at u behind its first bytes, or, where the server cannot do that, from its start. It says where
// that is, and how many bytes there are in all; -1 when the server does not say.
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
		err = errors.New("the server refuses")
	}
	return nil, 0, 0, errors.Join(fmt.Errorf("%s: %s: %w", u.Redacted(), response.Status, err), response.Body.Close())
}
