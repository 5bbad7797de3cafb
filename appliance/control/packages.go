package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"roost/appliance/api"
	"roost/images"
	"roost/images/depot"
	"roost/images/sbom"
)

// cachedPackageLists is enough for the running and the next release of a few recipes.
const cachedPackageLists = 8

// packageLists caches the packages of releases.
type packageLists struct {
	mu    sync.Mutex // guards known, and lets only one SBOM be read at a time
	known map[images.Digest][]api.ReleasePackage
}

// Packages returns the packages of a release, sorted by name. The caller must not modify them.
func (s *Depot) Packages(ctx context.Context, digest images.Digest) ([]api.ReleasePackage, error) {
	s.packages.mu.Lock()
	defer s.packages.mu.Unlock()
	if list, ok := s.packages.known[digest]; ok {
		return list, nil
	}
	r, err := s.get(ctx, digest)
	if err != nil {
		return nil, err
	}
	list, err := readPackages(ctx, r)
	if err != nil {
		return nil, err
	}
	if s.packages.known == nil || len(s.packages.known) >= cachedPackageLists {
		s.packages.known = map[images.Digest][]api.ReleasePackage{}
	}
	s.packages.known[digest] = list
	return list, nil
}

func readPackages(ctx context.Context, r *depot.Release) (list []api.ReleasePackage, err error) {
	missing := func(reason string) error {
		return &api.Problem{
			Kind:   api.NotFound,
			Detail: fmt.Sprintf("cannot list the packages of %s %s: %s", r.Document.Name, r.Document.Version, reason),
			Hint:   "push it again with roost release push, from the depot in which it was built",
		}
	}
	document, err := r.Attachment(ctx, images.MediaTypeSBOM)
	if errors.Is(err, depot.ErrNotFound) {
		return nil, missing("it has no SBOM")
	} else if err != nil {
		return nil, err
	}
	defer document.Close()
	inventory, err := sbom.ReadPackages(document)
	if err != nil {
		return nil, missing(err.Error())
	}
	for _, p := range inventory.Packages {
		list = append(list,
			api.ReleasePackage{Name: p.Name, Version: string(p.Version), Source: p.Source, SHA256: p.SHA256})
	}
	slices.SortFunc(list, func(a, b api.ReleasePackage) int { return strings.Compare(a.Name, b.Name) })
	return list, nil
}
