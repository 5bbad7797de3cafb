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
)

const (
	keepReleases  = 3              // newest releases of each name to keep, even if unused
	pruneAge      = 24 * time.Hour // younger data may belong to a running push, or to an update about to start
	pruneFirst    = time.Hour      // delay after the manager's start
	pruneInterval = 24 * time.Hour
)

// Prunable is a [Depot] from which releases can be deleted. Other depots are never changed.
type Prunable interface {
	// Arrived returns when the release was pushed to the depot.
	Arrived(ctx context.Context, digest images.Digest) (time.Time, error)
	// Remove deletes the release from the depot.
	Remove(ctx context.Context, digest images.Digest) error
	// Sweep deletes data that is older than age and belongs to no release, and returns the number of bytes freed.
	Sweep(ctx context.Context, age time.Duration) (int64, error)
}

// Prune deletes unused releases from the depot. It keeps releases that a host runs, can fall back to, will be
// installed with or is being updated to, the newest of each name, and all that arrived within a day. With want.DryRun,
// it only lists them.
func (m *Manager) Prune(ctx context.Context, by store.Actor, want *api.Prune) (*api.Prune, error) {
	depot, ok := m.config.Depot.(Prunable)
	if !ok {
		return nil, api.Conflict.Errorf("cannot prune releases: this depot belongs to an operator, not to the site")
	}
	if want.Keep < 0 {
		return nil, api.Invalid.Errorf("cannot prune releases: keep is %d, want 0 or more", want.Keep)
	}
	out := &api.Prune{Keep: want.Keep, DryRun: want.DryRun}
	if out.Keep == 0 {
		out.Keep = keepReleases
	}
	if err := m.removeSpare(ctx, depot, out); err != nil || out.DryRun {
		return out, err
	}
	var err error
	out.Freed, err = depot.Sweep(ctx, pruneAge)
	if err != nil {
		return nil, err
	}
	return out, m.recordPrune(ctx, by, out)
}

// removeSpare deletes unused releases, or only lists them if p.DryRun is set. It blocks the selection of releases.
func (m *Manager) removeSpare(ctx context.Context, depot Prunable, p *api.Prune) error {
	m.config.ReleaseLock.Lock()
	defer m.config.ReleaseLock.Unlock()
	releases, err := m.config.Depot.Releases(ctx)
	if err != nil {
		return err
	}
	used, err := m.used(ctx)
	if err != nil {
		return err
	}
	for _, r := range spare(releases, used, p.Keep) {
		arrived, err := depot.Arrived(ctx, r.Digest)
		if err != nil {
			return err
		}
		if m.config.Now().Sub(arrived) < pruneAge {
			continue
		}
		if !p.DryRun {
			if err := m.withdraw(ctx, r.Digest); err != nil {
				return err
			}
			if err := depot.Remove(ctx, r.Digest); err != nil {
				return err
			}
		}
		p.Removed = append(p.Removed, r)
	}
	return nil
}

// Withdraw calls remove to delete a release from the depot, unless the site still uses the release.
func (m *Manager) Withdraw(ctx context.Context, release images.Digest, remove func() error) error {
	m.config.ReleaseLock.Lock()
	defer m.config.ReleaseLock.Unlock()
	used, err := m.used(ctx)
	if err != nil {
		return err
	}
	if reason := used[release]; reason != "" {
		return &api.Problem{
			Kind:   api.Conflict,
			Detail: "cannot remove release " + string(release) + ": " + reason,
			Hint:   "to delete unused releases, run roost release prune",
		}
	}
	// Delete the record first: other controllers remove releases that have none.
	if err := m.withdraw(ctx, release); err != nil {
		return err
	}
	return remove()
}

func (m *Manager) recordPrune(ctx context.Context, by store.Actor, p *api.Prune) error {
	if len(p.Removed) == 0 && p.Freed == 0 {
		return nil
	}
	var names []string
	for _, r := range p.Removed {
		names = append(names, r.Name+" "+string(r.Version))
	}
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		tx.Audit(by, "prune releases", "shelf",
			fmt.Sprintf("removed %d (%s), freed %d bytes", len(names), strings.Join(names, ", "), p.Freed))
		return nil
	})
	return err
}

// used returns the releases that the site uses, and for each a reason.
func (m *Manager) used(ctx context.Context) (out map[images.Digest]string, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		out = used(tx)
		return nil
	})
	return out, err
}

func used(tx *store.Tx) map[images.Digest]string {
	used := map[images.Digest]string{}
	if site := store.Sites().Get(tx, "site"); site != nil {
		used[site.Current] = "new machines install it"
	}
	for _, h := range store.Hosts().Scan(tx) {
		for _, r := range []*api.Release{h.Software.Running, h.Software.Fallback, h.Software.Wanted} {
			if r != nil {
				used[r.Digest] = "host " + h.Name + " runs it, can fall back to it or is being updated to it"
			}
		}
		if s := h.Software.Stage; s != nil {
			used[s.Release] = "host " + h.Name + " has staged it"
		}
		if h.Approval != nil && h.Phase != api.InService {
			used[h.Approval.Release] = "host " + h.Name + " is being installed with it"
		}
	}
	if u := current(tx); u != nil {
		used[u.Release.Digest] = "update " + u.ID + " is rolling it out"
	}
	return used
}

// spare returns the releases that are neither used nor among the newest of their name.
func spare(releases []api.Release, used map[images.Digest]string, keep int) (out []api.Release) {
	sorted := slices.Clone(releases)
	slices.SortStableFunc(sorted, func(a, b api.Release) int { return b.Version.Compare(a.Version) })
	seen := map[string]int{}
	for _, r := range sorted {
		seen[r.Name]++
		if seen[r.Name] > keep && used[r.Digest] == "" {
			out = append(out, r)
		}
	}
	return out
}

// Tidy deletes old updates, updates the release records, and prunes the site's depot once a day.
func (m *Manager) Tidy(ctx context.Context) error {
	err := errors.Join(m.trimUpdates(ctx), m.syncRecords(ctx), m.recordArchitectures(ctx),
		m.recordSeries(ctx), m.releaseKeptState(ctx))
	if _, ok := m.config.Depot.(Prunable); !ok || !m.pruneDue(m.config.Now()) {
		return err
	}
	_, failed := m.Prune(ctx, store.Actor{Name: "manager/software"}, &api.Prune{})
	return errors.Join(err, failed)
}

// pruneDue returns true once a day, for the first time an hour after the manager's start.
func (m *Manager) pruneDue(now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.prune.IsZero() {
		m.prune = now.Add(pruneFirst)
	}
	if now.Before(m.prune) {
		return false
	}
	m.prune = now.Add(pruneInterval)
	return true
}
