package software

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
	"roost/images/depot"
	"roost/images/release"
)

// young is how long a release may lack its record: that of a push comes a moment after the release.
const young = 10 * time.Minute

// MirrorConfig configures a mirror. Room, Now and Log may be nil.
type MirrorConfig struct {
	Store   *store.Store
	Depot   Depot        // of this controller; it must be [Prunable]
	To      *depot.Depot // the same, to write into
	Peers   *Peers
	Trusted func(release.Bundle) error // judges releases as at a push
	Room    func() error               // why nothing may be fetched now; nil: there is room
	Now     func() time.Time
	Log     *slog.Logger
}

// Mirror keeps the depot of one controller as the site's records of releases want it, so that the site has its releases
// whichever controller is lost. Each controller runs one; it never writes to the store.
type Mirror struct {
	config MirrorConfig
	swept  time.Time // by Now

	mu      sync.Mutex // guards trouble
	trouble error
}

// NewMirror makes a mirror.
func NewMirror(config MirrorConfig) *Mirror {
	if config.Room == nil {
		config.Room = func() error { return nil }
	}
	if config.Now == nil {
		config.Now = time.Now
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	return &Mirror{config: config, swept: config.Now()}
}

// Run keeps the depot up to date until ctx ends.
func (m *Mirror) Run(ctx context.Context) error {
	m.config.Store.Follow(ctx, []string{"release", "site"}, time.Second, time.Minute, func(ctx context.Context) {
		if err := m.Ensure(ctx); err != nil && ctx.Err() == nil {
			m.config.Log.Warn("this controller does not have all releases yet", "error", err)
		}
	})
	return nil
}

// Trouble returns why this controller lacks releases that the site has, nil when it has all.
func (m *Mirror) Trouble() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.trouble
}

// Ensure removes releases that were withdrawn, and fetches those that are missing. What an earlier attempt left of one
// is not fetched again. The depot of a site's only controller stays as it is.
func (m *Mirror) Ensure(ctx context.Context) error {
	err := m.ensure(ctx)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.trouble = err
	return err
}

func (m *Mirror) ensure(ctx context.Context) error {
	var others []string
	var wanted []*store.Release
	var inUse map[images.Digest]string
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		others, wanted, inUse = m.config.Peers.others(tx), store.Releases().Scan(tx), used(tx)
		return nil
	})
	if err != nil || len(others) == 0 {
		return err
	}
	have, err := m.config.Depot.Releases(ctx)
	if err != nil {
		return err
	}
	failures := []error{m.drop(ctx, have, wanted, inUse)}
	for _, r := range wanted {
		if !holds(have, r.Digest) {
			failures = append(failures, m.fetch(ctx, others, r))
		}
	}
	return errors.Join(failures...)
}

// drop removes releases without a record that nobody uses.
func (m *Mirror) drop(
	ctx context.Context, have []api.Release, wanted []*store.Release, inUse map[images.Digest]string,
) error {
	own, now := m.config.Depot.(Prunable), m.config.Now()
	dropped := false
	for _, h := range have {
		if inUse[h.Digest] != "" || slices.ContainsFunc(wanted, func(r *store.Release) bool {
			return r.Digest == h.Digest
		}) {
			continue
		}
		arrived, err := own.Arrived(ctx, h.Digest)
		if err != nil {
			return err
		}
		if now.Sub(arrived) < young {
			continue
		}
		if err := own.Remove(ctx, h.Digest); err != nil {
			return err
		}
		m.config.Log.Info("a release that was withdrawn is removed here, too", "release", h.Name, "version", h.Version)
		dropped = true
	}
	if !dropped && now.Sub(m.swept) < pruneAge {
		return nil
	}
	m.swept = now
	_, err := own.Sweep(ctx, pruneAge)
	return err
}

// fetch copies a release from the first controller that has it.
func (m *Mirror) fetch(ctx context.Context, others []string, r *store.Release) error {
	failures := []error{}
	for _, controller := range others {
		if err := m.config.Room(); err != nil {
			return fmt.Errorf("release %s %s is not fetched for now: %w", r.Name, r.Version, err)
		}
		err := m.copy(ctx, controller, r)
		if err == nil {
			m.config.Log.Info("a release was fetched from another controller", "release", r.Name, "version", r.Version,
				"from", controller)
			return nil
		}
		failures = append(failures, err)
	}
	return fmt.Errorf("cannot fetch release %s %s: %w", r.Name, r.Version, errors.Join(failures...))
}

// open finds a release at another controller and checks its signature. The caller closes the depot.
func (m *Mirror) open(ctx context.Context, controller string, r *store.Release) (*depot.Release, *depot.Depot, error) {
	from, err := m.config.Peers.open(ctx, controller, r.Name)
	if err != nil {
		return nil, nil, err
	}
	found, err := m.config.Peers.get(ctx, from, r)
	if err == nil {
		err = m.config.Trusted(found.Bundle)
	}
	if err != nil {
		return nil, nil, errors.Join(err, from.Close())
	}
	return found, from, nil
}

// copy copies a release from one controller. It pauses when the disk runs short of room.
func (m *Mirror) copy(ctx context.Context, controller string, r *store.Release) error {
	found, from, err := m.open(ctx, controller, r)
	if err != nil {
		return err
	}
	defer from.Close()
	limited, pause := context.WithCancelCause(ctx)
	defer pause(nil)
	_, err = depot.Copy(limited, found, m.config.To, depot.CopyOptions{Replace: true, Progress: func(depot.Progress) {
		if err := m.config.Room(); err != nil {
			pause(err)
		}
	}})
	if cause := context.Cause(limited); err != nil && cause != nil {
		return cause
	}
	return err
}
