package archive

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"net/url"
	"os"
	"path"
	"path/filepath"

	"roost/images"
	"roost/images/download"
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
		if ctx.Err() != nil || knownErr != nil || download.IsPermanent(err) {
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
	w := &appender{session: s, name: path.Base(u.Path), file: f, limit: maxDiscovered}
	err = s.readMutable(ctx, []*url.URL{u}, s.Tries, func(r *download.Reader) error {
		w.offset = 0
		if err := cmp.Or(f.Truncate(0), r.Connect()); err != nil {
			return err
		}
		s.meter.expect(0, r.Size())
		return w.receive(r)
	})
	if err != nil {
		return "", err
	}
	digest, err := fileDigest(f)
	if err != nil {
		return "", err
	}
	return digest, s.Cache.AddBlob(digest, io.NewSectionReader(f, 0, w.offset))
}
