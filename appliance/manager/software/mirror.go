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

// recordGrace is how long a release may exist without a record. A push writes the record just after the release.
const recordGrace = 10 * time.Minute

// MirrorConfig configures a [Mirror]. CheckSpace, Now and Log may be nil.
type MirrorConfig struct {
	Store      *store.Store
	Depot      Depot        // this controller's depot; it must be [Prunable]
	To         *depot.Depot // the same depot, for writing
	Peers      *Peers
	Trusted    func(release.Bundle) error // verifies a release as a push does
	CheckSpace func() error               // returns an error if there is no space to fetch releases
	Now        func() time.Time
	Log        *slog.Logger
}

// Mirror reconciles one controller's depot with the site's release records, so that the site keeps its releases after
// the loss of any controller. Every controller runs one. It never writes to the store.
type Mirror struct {
	config MirrorConfig
	swept  time.Time // time of the last sweep, by Now

	mu      sync.Mutex // guards lastErr
	lastErr error
}

// NewMirror returns a mirror.
func NewMirror(config MirrorConfig) *Mirror {
	if config.CheckSpace == nil {
		config.CheckSpace = func() error { return nil }
	}
	if config.Now == nil {
		config.Now = time.Now
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	return &Mirror{config: config, swept: config.Now()}
}

// Run keeps the depot up to date until ctx is canceled.
func (m *Mirror) Run(ctx context.Context) error {
	m.config.Store.Follow(ctx, []string{"release", "site"}, time.Second, time.Minute, func(ctx context.Context) {
		if err := m.Ensure(ctx); err != nil && ctx.Err() == nil {
			m.config.Log.Warn("this controller does not have all releases yet", "error", err)
		}
	})
	return nil
}

// Err returns why this controller is missing releases of the site, or nil if it has all.
func (m *Mirror) Err() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lastErr
}

// Ensure removes withdrawn releases and fetches missing ones, resuming earlier partial downloads. It leaves the depot
// of a single-controller site unchanged.
func (m *Mirror) Ensure(ctx context.Context) error {
	err := m.ensure(ctx)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lastErr = err
	return err
}

func (m *Mirror) ensure(ctx context.Context) error {
	var others []string
	var wanted []*store.Release
	var inUse map[images.Digest]string
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		others = m.config.Peers.others(tx)
		wanted = store.Releases().Scan(tx)
		inUse = used(tx)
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
		if !containsRelease(have, r.Digest) {
			failures = append(failures, m.fetch(ctx, others, r))
		}
	}
	return errors.Join(failures...)
}

// drop removes unused releases that have no record.
func (m *Mirror) drop(
	ctx context.Context, have []api.Release, wanted []*store.Release, inUse map[images.Digest]string,
) error {
	own := m.config.Depot.(Prunable)
	now := m.config.Now()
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
		if now.Sub(arrived) < recordGrace {
			continue
		}
		if err := own.Remove(ctx, h.Digest); err != nil {
			return err
		}
		m.config.Log.Info("removed a withdrawn release", "release", h.Name, "version", h.Version)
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
		if err := m.config.CheckSpace(); err != nil {
			return fmt.Errorf("cannot fetch release %s %s for now: %w", r.Name, r.Version, err)
		}
		err := m.copy(ctx, controller, r)
		if err == nil {
			m.config.Log.Info("fetched a release from another controller", "release", r.Name, "version", r.Version,
				"from", controller)
			return nil
		}
		failures = append(failures, err)
	}
	return fmt.Errorf("cannot fetch release %s %s: %w", r.Name, r.Version, errors.Join(failures...))
}

// open finds a release on another controller and verifies its signature. The caller closes the depot.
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

// copy copies a release from one controller. It stops if disk space runs low.
func (m *Mirror) copy(ctx context.Context, controller string, r *store.Release) error {
	found, from, err := m.open(ctx, controller, r)
	if err != nil {
		return err
	}
	defer from.Close()
	limited, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	options := depot.CopyOptions{Replace: true, KeepDeltas: true, Progress: func(depot.Progress) {
		if err := m.config.CheckSpace(); err != nil {
			cancel(err)
		}
	}}
	_, err = depot.Copy(limited, found, m.config.To, options)
	if cause := context.Cause(limited); err != nil && cause != nil {
		return cause
	}
	return err
}
