// Package packagestore keeps the packages of applications in the hub's depot.
//
// A package has two entries in the depot. Its inventory is an OCI manifest that lists all its blobs as layers, so that
// pruning keeps them, also that of release 0.4. The inventory's tag has the package's digest and the time of the push.
// The package's own index is written last and removed first, so a reader who finds it finds all blobs.
//
// Rejected: the manifests of the images as entries of the depot, which knows neither Docker's media types nor indexes
// with absent platforms; records in the database, because the hub's backup has no depot and they would then be wrong.
package packagestore

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"roost/appliance/component/registry/pack"
	"roost/images"
	"roost/images/depot"
	"roost/images/release"
)

const inventoryType = "application/vnd.roost.package.inventory.v1" // frozen: stored

// The listing of releases skips tags that begin with a digest. frozen: stored
var tagPattern = regexp.MustCompile(`^sha256-([0-9a-f]{64})\.package-([0-9]{1,18})$`)

// Store is the part of a depot that has packages. It is safe for concurrent use.
type Store struct {
	mu    sync.Mutex // serializes changes
	depot *depot.Depot
}

// New returns the store in a depot.
func New(d *depot.Depot) *Store { return &Store{depot: d} }

// Entry is a package in the store.
type Entry struct {
	pack.Ref
	Pushed time.Time // time of its last push

	tags []string // more than one after an interrupted push
}

// pushed is a depot with the index of a package that is not stored yet.
type pushed struct {
	*depot.Depot
	index []byte
}

func (p pushed) Manifest(context.Context, string, string) ([]byte, error) { return p.index, nil }

// Read verifies a pushed index, and the documents that it lists.
func (s *Store) Read(ctx context.Context, ref pack.Ref, index []byte) (*pack.Package, error) {
	return pack.Read(ctx, pushed{s.depot, index}, ref)
}

// Add stores a package, or renews its time. The error wraps [depot.ErrNotFound] if the depot is missing a blob.
func (s *Store) Add(ctx context.Context, p *pack.Package, now time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	to, err := s.depot.Repository(ctx, p.Ref().Repository())
	if err != nil {
		return err
	}
	for _, b := range p.Blobs() {
		missing := func(context.Context, int64) (io.ReadCloser, error) {
			return nil, fmt.Errorf("blob %s of %d bytes is %w", b.Digest, b.Size, depot.ErrNotFound)
		}
		if err := to.PutBlob(ctx, b, missing); err != nil {
			return err
		}
	}
	before, err := s.List(ctx)
	if err != nil {
		return err
	}
	tag := fmt.Sprintf("sha256-%s.package-%d", p.Digest.Hex(), now.Unix())
	if err := to.PutManifest(ctx, tag, release.MediaTypeManifest, inventory(p)); err != nil {
		return err
	}
	if err := to.PutManifest(ctx, string(p.Digest), release.MediaTypeIndex, p.Index); err != nil {
		return err
	}
	return s.removeTags(ctx, before[p.Digest], tag)
}

func inventory(p *pack.Package) []byte {
	blobs := p.Blobs()
	for at := range blobs {
		blobs[at].MediaType = "application/octet-stream"
	}
	data, _ := json.Marshal(map[string]any{ // these types always encode
		"schemaVersion": 2, "mediaType": release.MediaTypeManifest, "artifactType": inventoryType,
		"config": blobs[0], "layers": blobs[1:],
	})
	return data
}

// List returns the packages by their digests.
func (s *Store) List(ctx context.Context) (map[images.Digest]Entry, error) {
	all, err := s.depot.Tags(ctx)
	entries := map[images.Digest]Entry{}
	for repository, tags := range all {
		name, isPackage := strings.CutPrefix(repository, pack.RepositoryPrefix)
		for _, tag := range tags {
			m := tagPattern.FindStringSubmatch(tag)
			if !isPackage || m == nil {
				continue
			}
			ref := pack.Ref{Name: name, Digest: images.Digest("sha256:" + m[1])}
			seconds, _ := strconv.ParseInt(m[2], 10, 64) // the pattern limits it
			e := entries[ref.Digest]
			e.Ref = ref
			e.Pushed = time.Unix(max(seconds, e.Pushed.Unix()), 0).UTC()
			e.tags = append(e.tags, tag)
			entries[ref.Digest] = e
		}
	}
	return entries, err
}

// Remove removes a package, unless it was pushed again after the listing. Its blobs remain until the depot is pruned.
func (s *Store) Remove(ctx context.Context, listed Entry) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	entries, err := s.List(ctx)
	e := entries[listed.Digest]
	if err != nil || !e.Pushed.Equal(listed.Pushed) {
		return err
	}
	if err := s.depot.RemoveManifest(ctx, e.Repository(), string(e.Digest)); err != nil {
		return err
	}
	return s.removeTags(ctx, e, "")
}

func (s *Store) removeTags(ctx context.Context, e Entry, except string) error {
	for _, tag := range e.tags {
		if tag == except {
			continue
		}
		if err := s.depot.RemoveManifest(ctx, e.Repository(), tag); err != nil {
			return err
		}
	}
	return nil
}
