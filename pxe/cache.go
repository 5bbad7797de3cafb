package pxe

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	"roost/images"
	"roost/images/depot"
)

// Cache is a Catalog of plain files. It copies releases from any kind of depot and verifies each part once, so that
// serving needs no registry, archive or further check, and can use sendfile.
type Cache struct {
	dir string

	mu     sync.Mutex
	offers map[images.Digest]*Offer
}

// NewCache returns a Cache in dir, creating dir if necessary. It reuses existing files whose digest matches.
func NewCache(dir string) (*Cache, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("cannot create release cache: %w", err)
	}
	return &Cache{dir: dir, offers: map[images.Digest]*Offer{}}, nil
}

// Add copies a release into the cache and returns its Offer. The caller must have verified its signature.
func (s *Cache) Add(ctx context.Context, r *depot.Release) (*Offer, error) {
	d := r.Document
	o := &Offer{Release: r.Manifest.Digest, Name: d.Name, Version: d.Version, Architecture: d.Architecture,
		RootHash: d.RootHash, Created: d.Created}
	for kind, file := range o.Parts(d) {
		part, err := s.fetch(ctx, r, kind)
		if err != nil {
			return nil, fmt.Errorf("cannot cache release %s %s: %w", d.Name, d.Version, err)
		}
		*file = part
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.offers[o.Release] = o
	return o, nil
}

// Offer describes a release that was added.
func (s *Cache) Offer(_ context.Context, release images.Digest) (*Offer, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if o := s.offers[release]; o != nil {
		return o, nil
	}
	return nil, errors.New("release is not cached")
}

func (s *Cache) fetch(ctx context.Context, r *depot.Release, kind images.Kind) (File, error) {
	body, x, err := r.Part(ctx, kind)
	if err != nil {
		return File{}, err
	}
	defer body.Close() // errors surface when reading to the end
	path := filepath.Join(s.dir, x.Digest.Hex())
	file := File{Digest: x.Digest, Size: x.Size, Open: func() (io.ReadSeekCloser, error) { return os.Open(path) }}
	if hasDigest(path, x.Digest) {
		return file, nil
	}
	temporary, err := os.CreateTemp(s.dir, "part-*")
	if err != nil {
		return File{}, err
	}
	defer os.Remove(temporary.Name()) // no effect after the rename
	_, err = io.Copy(temporary, body)
	if err := errors.Join(err, temporary.Close()); err != nil {
		return File{}, fmt.Errorf("cannot copy %s: %w", kind, err)
	}
	return file, os.Rename(temporary.Name(), path)
}

// hasDigest reports whether the file at path has the given digest.
func hasDigest(path string, digest images.Digest) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close() // opened for reading
	sum := sha256.New()
	_, err = io.Copy(sum, f)
	return err == nil && hex.EncodeToString(sum.Sum(nil)) == digest.Hex()
}
