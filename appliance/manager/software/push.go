package software

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
	"roost/images/sleep"
)

type actorKey struct{}

// WithActor returns a context that identifies the actor who pushes a release.
func WithActor(ctx context.Context, by store.Actor) context.Context {
	return context.WithValue(ctx, actorKey{}, by)
}

// Pushed records a release that was pushed to the depot. If other controllers are reachable, it waits until one has
// replicated the release and fails on timeout, because until then the release would be lost with this controller.
func (m *Manager) Pushed(ctx context.Context, digest images.Digest) error {
	if _, own := m.config.Depot.(Prunable); !own {
		return nil // an operator's depot, which the site does not manage
	}
	release, _, err := m.config.Depot.Release(ctx, digest)
	if err != nil {
		return err
	}
	var recorded *store.Release
	var others []string
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		by, _ := ctx.Value(actorKey{}).(store.Actor)
		recorded = m.register(tx, release, by)
		others = m.config.Peers.others(tx)
		return nil
	})
	if err != nil || len(others) == 0 {
		return err
	}
	return m.awaitReplica(ctx, recorded, others)
}

// register stores the record of a release, replacing any other with the same name and version.
func (m *Manager) register(tx *store.Tx, r *api.Release, by store.Actor) *store.Release {
	if known := store.Releases().Get(tx, string(r.Digest)); known != nil {
		return known
	}
	for _, other := range store.Releases().Scan(tx) {
		if other.Name == r.Name && other.Version == r.Version {
			store.Releases().Delete(tx, string(other.Digest))
		}
	}
	out := &store.Release{Digest: r.Digest, Name: r.Name, Version: r.Version, Architecture: r.Architecture,
		Arrived: tx.Now(), By: by.Name}
	if m.config.Peers != nil {
		out.Controllers = []string{m.config.Peers.Self}
	}
	store.Releases().Put(tx, out)
	return out
}

// awaitReplica waits until a second controller has a release.
func (m *Manager) awaitReplica(ctx context.Context, r *store.Release, others []string) error {
	deadline := time.Now().Add(cmp.Or(m.config.Peers.ReplicaTimeout, 20*time.Second))
	backoff := sleep.Backoff{First: 250 * time.Millisecond, Max: 2 * time.Second} // each query slows the replica down
	for retries := 0; ; retries++ {
		reached := 0
		for _, controller := range others {
			has, err := m.config.Peers.has(ctx, controller, r)
			if has {
				return m.recordReplicas(ctx, r.Digest, controller)
			}
			if err == nil {
				reached++
			}
		}
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case time.Now().Before(deadline):
		case reached == 0:
			m.config.Log.Warn("release is not replicated: no other controller is reachable",
				"release", r.Name, "version", r.Version)
			return nil
		default:
			return api.Busy.Errorf("release %s %s is on one controller only so far; the others are still fetching it", r.Name, r.Version)
		}
		backoff.Wait(ctx, retries)
	}
}

// recordReplicas records that the controllers have a release.
func (m *Manager) recordReplicas(ctx context.Context, digest images.Digest, controllers ...string) error {
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		r := store.Releases().Get(tx, string(digest))
		if r == nil {
			return nil
		}
		before := len(r.Controllers)
		for _, c := range controllers {
			if !slices.Contains(r.Controllers, c) {
				r.Controllers = append(r.Controllers, c)
			}
		}
		if len(r.Controllers) > before {
			store.Releases().Put(tx, r)
		}
		return nil
	})
	return err
}

// MoveCopies records that the controller with the URL from, and its releases, are now at another one.
func MoveCopies(tx *store.Tx, from, to string) {
	for _, r := range store.Releases().List(tx) {
		if slices.Contains(r.Controllers, from) {
			others := slices.DeleteFunc(r.Controllers, func(u string) bool { return u == from || u == to })
			r.Controllers = append(others, to)
			store.Releases().Put(tx, r)
		}
	}
}

// withdraw removes the record of a release, if there is one.
func (m *Manager) withdraw(ctx context.Context, digest images.Digest) error {
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		if store.Releases().Get(tx, string(digest)) != nil {
			store.Releases().Delete(tx, string(digest))
		}
		return nil
	})
	return err
}

// syncRecords updates the release records from the depot. On a single-controller site the depot is authoritative,
// because it may predate the records. With several controllers, [Manager.CountCopies] queries them instead.
func (m *Manager) syncRecords(ctx context.Context) error {
	if _, own := m.config.Depot.(Prunable); !own {
		return nil
	}
	var others []string
	var known []*store.Release
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		others = m.config.Peers.others(tx)
		known = store.Releases().Scan(tx)
		return nil
	})
	if err != nil || len(others) > 0 {
		return err
	}
	m.config.ReleaseLock.Lock() // prevents re-recording a release that is being withdrawn
	defer m.config.ReleaseLock.Unlock()
	releases, err := m.config.Depot.Releases(ctx)
	if err != nil || sameReleases(known, releases) {
		return err
	}
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		for _, r := range store.Releases().Scan(tx) {
			if !containsRelease(releases, r.Digest) {
				store.Releases().Delete(tx, string(r.Digest))
			}
		}
		for i := range releases {
			m.register(tx, &releases[i], store.Actor{})
		}
		return nil
	})
	return err
}

// recordArchitectures completes the stored records that have no architecture, which would count as amd64.
func (m *Manager) recordArchitectures(ctx context.Context) error {
	var known []*store.Release
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		known = store.Releases().Scan(tx)
		return nil
	})
	for _, k := range known {
		if k.Architecture != "" {
			continue
		}
		release, _, missing := m.config.Depot.Release(ctx, k.Digest)
		if missing != nil || release.Architecture != "arm64" {
			continue // a missing release is still being replicated
		}
		_, failed := m.config.Store.Update(ctx, func(tx *store.Tx) error {
			if r := store.Releases().Get(tx, string(k.Digest)); r != nil {
				r.Architecture = release.Architecture
				store.Releases().Put(tx, r)
			}
			return nil
		})
		err = errors.Join(err, failed)
	}
	return err
}

func sameReleases(known []*store.Release, releases []api.Release) bool {
	return len(known) == len(releases) && !slices.ContainsFunc(releases, func(a api.Release) bool {
		return !slices.ContainsFunc(known, func(r *store.Release) bool { return r.Digest == a.Digest })
	})
}

// CountCopies queries the other controllers for the releases that they are not yet recorded as having. It sends no
// requests once every release is fully replicated.
func (m *Manager) CountCopies(ctx context.Context) error {
	var others []string
	var known []*store.Release
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		others = m.config.Peers.others(tx)
		known = store.Releases().Scan(tx)
		return nil
	})
	if err != nil {
		return err
	}
	for _, controller := range others {
		for _, r := range known {
			if slices.Contains(r.Controllers, controller) {
				continue
			}
			has, err := m.config.Peers.has(ctx, controller, r)
			if err != nil {
				break // the controller is unreachable
			}
			if has {
				if err := m.recordReplicas(ctx, r.Digest, controller); err != nil {
					return err
				}
			}
		}
	}
	return nil
}
