package archive

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"

	"roost/images"
)

// maxDiscovered limits a file of unknown size. The size field of a .deb member has ten digits.
const maxDiscovered = 10e9

// Discover downloads a file of unknown digest into the cache and returns its digest. If s is offline or the URL is
// unreachable, it returns the file that the URL served last.
func (s *Source) Discover(ctx context.Context, address string) (images.Digest, error) {
	run := s.start()
	defer run.close()
	defer run.meter.finish()
	sum := sha256.Sum256([]byte(address))
	key := "url-" + hex.EncodeToString(sum[:16])
	known, knownErr := run.known(key)
	if run.Offline {
		return known, knownErr
	}
	u, err := url.Parse(address)
	if err != nil {
		return "", err
	}
	digest, err := run.discover(ctx, u)
	if err != nil {
		var refused *permanentError
		if ctx.Err() != nil || knownErr != nil || errors.As(err, &refused) {
			return "", err
		}
		run.Log.Warn("URL is unreachable, using the cached file", "url", u.Redacted(), "cause", err)
		return known, nil
	}
	return digest, run.Cache.PutEntry(SectionReleases, key, func(w io.Writer) error {
		_, err := io.WriteString(w, string(digest))
		return err
	})
}

// known returns the digest recorded under key, if the file is cached.
func (s *session) known(key string) (images.Digest, error) {
	file, err := s.Cache.Entry(SectionReleases, key)
	if isMissing(err) {
		return "", errors.New("it is not in the cache, and --offline is set")
	}
	if err != nil {
		return "", err
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	digest, err := images.ParseDigest(string(text))
	if err == nil {
		_, err = s.Cache.Blob(digest)
	}
	return digest, err
}

func (s *session) discover(ctx context.Context, u *url.URL) (images.Digest, error) {
	if err := s.Cache.makeSections(SectionBlobs); err != nil {
		return "", err
	}
	f, err := os.CreateTemp(filepath.Join(s.Cache.dir, SectionPartial), "new-*")
	if err != nil {
		return "", explainFull(err, s.Cache.dir)
	}
	defer os.Remove(f.Name())
	defer f.Close()
	d := discovery{session: s, file: f, name: path.Base(u.Path)}
	attempt := func(u *url.URL) (bool, error) { return d.attempt(ctx, u) }
	if err := s.retry(ctx, []*url.URL{u}, s.Tries, attempt); err != nil {
		return "", err
	}
	digest, err := fileDigest(f)
	if err != nil {
		return "", err
	}
	return digest, s.Cache.AddBlob(digest, io.NewSectionReader(f, 0, d.have))
}

// discovery is the download of a file of unknown digest. It is resumed only if the server reports the same version.
type discovery struct {
	*session
	file    *os.File
	name    string
	have    int64
	version string // ETag or Last-Modified of the partial download
}

func (d *discovery) attempt(ctx context.Context, u *url.URL) (progress bool, err error) {
	if d.version == "" {
		d.have = 0
	}
	before := d.have
	err = d.get(ctx, u, before, func(response *http.Response, body io.Reader) error {
		version := response.Header.Get("ETag") + response.Header.Get("Last-Modified")
		if response.StatusCode == http.StatusPartialContent &&
			(version != d.version || !continuesAt(response.Header.Get("Content-Range"), before)) {
			d.version = ""
			return errors.New("the file changed during the download")
		}
		if response.StatusCode == http.StatusOK {
			d.have, d.version = 0, version
		}
		if response.ContentLength > 0 {
			d.meter.expect(0, response.ContentLength)
		}
		return d.receive(body)
	})
	return d.have > before, err
}

func (d *discovery) receive(body io.Reader) error {
	if err := d.file.Truncate(d.have); err != nil {
		return &localError{err}
	}
	buffer := make([]byte, 128<<10)
	for {
		n, err := body.Read(buffer)
		if d.have+int64(n) > maxDiscovered {
			return &permanentError{fmt.Errorf("it is larger than %d bytes", int64(maxDiscovered))}
		}
		if _, err := d.file.WriteAt(buffer[:n], d.have); err != nil {
			return &localError{explainFull(err, d.Cache.dir)}
		}
		d.have += int64(n)
		d.meter.add(d.name, int64(n))
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}
