package software

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
	"roost/images/depot"
)

// peerTimeout limits queries to other controllers for releases that this one has not fetched yet.
const peerTimeout = 5 * time.Second

// Release implements [Depot] for the entire site. A controller can become active before it has fetched a release,
// which takes minutes on a slow link. The release can still be selected: another controller describes it, and hosts
// retry until it has arrived.
func (m *Mirror) Release(ctx context.Context, digest images.Digest) (*api.Release, *images.Needs, error) {
	own, needs, missing := m.config.Depot.Release(ctx, digest)
	if !api.NotFound.In(missing) {
		return own, needs, missing
	}
	others, recorded, err := m.records(ctx)
	if err != nil {
		return nil, nil, err
	}
	i := slices.IndexFunc(recorded, func(r *store.Release) bool { return r.Digest == digest })
	if i < 0 || len(others) == 0 {
		return nil, nil, missing
	}
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	found, err := m.queryPeers(ctx, others, recorded[i])
	if err != nil {
		return nil, nil, unavailable(recorded[i], err)
	}
	return Describe(found), &found.Document.Needs, nil
}

// Releases implements [Depot] for the entire site. It omits releases that no reachable controller has.
func (m *Mirror) Releases(ctx context.Context) ([]api.Release, error) {
	out, err := m.config.Depot.Releases(ctx)
	if err != nil {
		return nil, err
	}
	others, recorded, err := m.records(ctx)
	if err != nil || len(others) == 0 {
		return out, err
	}
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	for _, r := range recorded {
		if containsRelease(out, r.Digest) {
			continue
		}
		if found, err := m.queryPeers(ctx, others, r); err == nil {
			// It supersedes an earlier build of the same version, as it will in the depot.
			replaced := func(own api.Release) bool { return own.Name == r.Name && own.Version == r.Version }
			out = append(slices.DeleteFunc(out, replaced), *Describe(found))
		}
	}
	return out, nil
}

// records returns the URLs of the other controllers and the site's release records.
func (m *Mirror) records(ctx context.Context) (others []string, recorded []*store.Release, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		others = m.config.Peers.others(tx)
		recorded = store.Releases().Scan(tx)
		return nil
	})
	return others, recorded, err
}

// queryPeers returns a release's description from the first controller that has it. It queries all in parallel,
// because one of them has usually just failed. The parts of the result cannot be read.
func (m *Mirror) queryPeers(ctx context.Context, others []string, r *store.Release) (*depot.Release, error) {
	type result struct {
		found *depot.Release
		err   error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan result)
	for _, controller := range others {
		go func() {
			found, from, err := m.open(ctx, controller, r)
			if err == nil {
				err = from.Close()
			}
			results <- result{found, err}
		}()
	}
	var found *depot.Release
	var failures []error
	for range others {
		a := <-results
		if a.err != nil {
			failures = append(failures, a.err)
			continue
		}
		found = a.found
		cancel()
	}
	if found == nil {
		return nil, errors.Join(failures...)
	}
	return found, nil
}

// unavailable returns the error for a recorded release that no reachable controller has.
func unavailable(r *store.Release, cause error) error {
	return &api.Problem{
		Kind: api.NotFound,
		Detail: fmt.Sprintf("cannot use release %s %s: no reachable controller has it: %s",
			r.Name, r.Version, strings.ReplaceAll(cause.Error(), "\n", "; ")),
		Hint: "restore the unreachable controllers (see roost site status), or push it again with roost release push",
	}
}

func containsRelease(releases []api.Release, digest images.Digest) bool {
	return slices.ContainsFunc(releases, func(r api.Release) bool { return r.Digest == digest })
}

// Describe converts a depot release to its API form.
func Describe(r *depot.Release) *api.Release {
	d := r.Document
	out := &api.Release{
		Digest: r.Manifest.Digest, Name: d.Name, Version: d.Version, Architecture: d.Architecture, Kernel: d.Kernel,
		RootHash: d.RootHash, Created: d.Created, Declaration: d.Declaration, Signers: api.SignersOf(d.Signers),
	}
	for _, part := range r.Manifest.Parts {
		out.Size += part.Size
	}
	for _, gate := range d.Gates {
		if gate.Kind == "component" {
			out.Components = append(out.Components, gate.Name)
		}
	}
	return out
}
