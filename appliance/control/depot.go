package control

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"sync"

	"roost/appliance/api"
	"roost/appliance/software"
	"roost/images"
	"roost/images/depot"
	"roost/images/release"
)

// Depot shows the site's depot to managers and boot server. A digest always names the same release, so each is read
// once.
type Depot struct {
	depot *depot.Depot
	dir   string             // of the layout
	keys  []*ecdsa.PublicKey // that releases must be signed by; nil: hosts verify them

	mu    sync.Mutex // guards known
	known map[images.Digest]*depot.Release
}

func NewDepot(d *depot.Depot, dir string, keys []*ecdsa.PublicKey) *Depot {
	return &Depot{depot: d, dir: dir, keys: keys, known: map[images.Digest]*depot.Release{}}
}

// trusted checks the signature that hosts of this site will ask for. Each host verifies it again with the keys of its
// own image.
func (s *Depot) trusted(b release.Bundle) error {
	if s.keys == nil {
		return nil
	}
	if _, err := release.Verify(b, release.Policy{Keys: s.keys}); err != nil {
		return fmt.Errorf("no host of this site would take it: %w", err)
	}
	return nil
}

func (s *Depot) get(ctx context.Context, digest images.Digest) (*depot.Release, error) {
	s.mu.Lock()
	r := s.known[digest]
	s.mu.Unlock()
	if r != nil {
		return r, nil
	}
	r, err := s.depot.Get(ctx, string(digest))
	if errors.Is(err, depot.ErrNotFound) {
		return nil, &api.Problem{
			Kind: api.NotFound, Detail: fmt.Sprintf("cannot find release %s in the site's depot", digest),
			Hint: "push it with roost release push",
		}
	}
	if err != nil {
		return nil, err
	}
	if err := s.trusted(r.Bundle); err != nil { // not remembered: it may be signed later
		return nil, &api.Problem{Kind: api.Invalid, Detail: fmt.Sprintf("cannot use release %s %s: %v",
			r.Document.Name, r.Document.Version, err),
			Hint: "build it with the release key of this site's images and push it again"}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.known[digest] = r
	return r, nil
}

// Release finds a release by manifest digest.
func (s *Depot) Release(ctx context.Context, digest images.Digest) (*api.Release, *images.Needs, error) {
	r, err := s.get(ctx, digest)
	if err != nil {
		return nil, nil, err
	}
	needs := r.Document.Needs
	return software.Describe(r), &needs, nil
}

// Releases lists the depot, without releases that cannot be read or verified. The registry lists those too.
func (s *Depot) Releases(ctx context.Context) ([]api.Release, error) {
	entries, err := s.depot.List(ctx)
	if err != nil {
		return nil, err
	}
	out := []api.Release{}
	for _, entry := range entries {
		if entry.Err != nil {
			continue
		}
		r, err := s.get(ctx, entry.Digest)
		if api.Invalid.In(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		out = append(out, *software.Describe(r))
	}
	return out, nil
}
