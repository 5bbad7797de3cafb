package software

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/updater"
)

// Stage asks the hosts that an update to a release would include to download it now. It replaces what they have staged.
// The order ends when the host has committed the release, or the release has failed on it; see [api.Target.Remaining].
func (m *Manager) Stage(ctx context.Context, by store.Actor, want *api.StageRequest) (*api.Staging, error) {
	m.config.ReleaseLock.Lock()
	defer m.config.ReleaseLock.Unlock()
	release, err := m.find(ctx, want.Release)
	if err != nil {
		return nil, stageError(err)
	}
	var hosts []*api.Host
	order := &api.StageOrder{Release: release.Digest, Name: release.Name, Version: release.Version}
	if err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		order.ID = tx.NextID()
		hosts, err = chooseForStaging(tx, want, release)
		return err
	}); err != nil {
		return nil, stageError(err)
	}
	for _, h := range hosts {
		h.Software.Stage = order
	}
	if want.DryRun {
		return api.StagingOf(hosts), nil
	}
	detail := fmt.Sprintf("%s %s, %d hosts", release.Name, release.Version, len(hosts))
	return api.StagingOf(hosts), m.orderStaging(ctx, hosts, order, func(tx *store.Tx) {
		tx.Audit(by, "stage release", "release/"+string(release.Digest), detail)
	})
}

// Unstage makes all hosts delete their staged release, and returns the state that they had.
func (m *Manager) Unstage(ctx context.Context, by store.Actor) (*api.Staging, error) {
	var hosts []*api.Host
	if err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		hosts = slices.DeleteFunc(store.Hosts().List(tx), func(h *api.Host) bool { return h.Software.Stage == nil })
		return nil
	}); err != nil {
		return nil, err
	}
	return api.StagingOf(hosts), m.orderStaging(ctx, hosts, nil, func(tx *store.Tx) {
		tx.Audit(by, "discard staged releases", "site", fmt.Sprintf("%d hosts", len(hosts)))
	})
}

// orderStaging writes an order to hosts, after its audit record. A large site does not fit into one transaction.
func (m *Manager) orderStaging(
	ctx context.Context, hosts []*api.Host, order *api.StageOrder, audit func(*store.Tx),
) error {
	if _, err := m.config.Store.Update(ctx, func(tx *store.Tx) error { audit(tx); return nil }); err != nil {
		return err
	}
	var ids []string
	for _, h := range hosts {
		ids = append(ids, h.ID)
	}
	return m.config.Store.Each(ctx, ids, func(tx *store.Tx, id string) error {
		if h := store.Hosts().Get(tx, id); h != nil {
			h.Software.Stage = order
			store.SetTarget(tx, id, h.Software.Target)
		}
		return nil
	})
}

// chooseForStaging returns the hosts that an update to the release would change.
func chooseForStaging(tx *store.Tx, want *api.StageRequest, release *api.Release) ([]*api.Host, error) {
	u := &api.Update{Release: *release, Only: want.Only, ChangeRecipe: want.ChangeRecipe}
	hosts, err := choose(tx, want.Only, "")
	if err == nil {
		hosts, _, err = byRecipe(hosts, u, release)
	}
	if err == nil {
		err = checkRelease(tx, hosts, release, want.Force)
	}
	return slices.DeleteFunc(hosts, func(h *api.Host) bool { return runs(h, u) }), err
}

// stageError rewords the result of a check that staging shares with updates.
func stageError(err error) error {
	if problem := (*api.Problem)(nil); errors.As(err, &problem) {
		problem.Detail = strings.Replace(problem.Detail, "cannot start update", "cannot stage release", 1)
	}
	return err
}

// applyStage passes the site's order to the stage. A download does not compete with that of an update.
func (a *Agent) applyStage(orders *api.Orders) {
	if a.Stage == nil {
		return
	}
	var order updater.StageOrder
	if o := orders.Stage; o != nil {
		order = updater.StageOrder{
			ID: o.ID, Reference: o.Name + "@" + string(o.Release),
			Suspended: orders.Wanted != nil || a.Engine.Status().Phase.Busy(),
		}
	}
	a.Stage.Set(order)
}

// reportStage adds the progress of staging, in percent so that few reports cause a write.
func (a *Agent) reportStage(r *api.Report) {
	if a.Stage == nil {
		return
	}
	s := a.Stage.Status()
	if s.ID == "" {
		return
	}
	r.Software.Staged = &api.StageStatus{ID: s.ID, Size: s.Size, Progress: 100, Error: s.Error}
	if !s.Complete {
		r.Software.Staged.Progress = int(min(99, 100*s.Stored/max(1, s.Size)))
	}
}
