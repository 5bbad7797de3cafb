package control

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"roost/appliance/api"
	"roost/appliance/manager/software"
	"roost/appliance/store"
	"roost/images"
	"roost/images/depot"
)

// Depot gives the managers and the boot server access to the site's depot. Releases are immutable, so each is read
// once and cached by digest.
type Depot struct {
	depot *depot.Depot
	dir   string             // OCI layout directory
	keys  []*ecdsa.PublicKey // trusted release keys; nil: only hosts verify releases

	store     *store.Store // the store has the changes that admins made to the keys; may be nil
	lastTrust atomic.Pointer[depotTrust]

	packages packageLists

	mu    sync.Mutex // guards known
	known map[images.Digest]*depot.Release
}

// NewDepot wraps the depot d, whose OCI layout is in dir.
func NewDepot(d *depot.Depot, dir string, keys []*ecdsa.PublicKey) *Depot {
	return &Depot{depot: d, dir: dir, keys: keys, known: map[images.Digest]*depot.Release{}}
}

func untrustedRelease(r *depot.Release, cause error) error {
	return &api.Problem{
		Kind:   api.Invalid,
		Detail: fmt.Sprintf("cannot use release %s %s: %v", r.Document.Name, r.Document.Version, cause),
		Hint:   "build it with the release key of this site's images and push it again",
	}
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
	if err := s.readTrust(ctx).retain(r.Bundle); err != nil { // not cached, because it may be signed later
		return nil, untrustedRelease(r, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.known[digest] = r
	return r, nil
}

// Release finds a release by manifest digest, and checks that its key is still trusted.
func (s *Depot) Release(ctx context.Context, digest images.Digest) (*api.Release, *images.Needs, error) {
	r, err := s.get(ctx, digest)
	if err != nil {
		return nil, nil, err
	}
	if err := s.readTrust(ctx).verify(r.Bundle); err != nil {
		return nil, nil, untrustedRelease(r, err)
	}
	needs := r.Document.Needs
	return software.Describe(r), &needs, nil
}

// Releases lists the depot, omitting releases that cannot be read or verified. The registry still lists those.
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
