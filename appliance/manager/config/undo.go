package config

import (
	"cmp"
	"context"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// An undo returns to values that the site has had, because the new ones have cut it off. An earlier release may have
// stored them, or the hardware may have changed since, so it skips the checks of values. It is refused only if hosts
// could not read the result, or if running services could not follow it.

// undoing returns a manager whose changes are undos.
func (m *Manager) undoing() *Manager { return &Manager{config: m.config, undo: true} }

// UndoSite is [Manager.ChangeSite] for an undo.
func (m *Manager) UndoSite(ctx context.Context, by store.Actor, want *spec.SiteConfig) error {
	_, err := m.undoing().changeSite(ctx, by, "", mergingSite(want))
	return err
}

// UndoTo is [Manager.Restore] for an undo.
func (m *Manager) UndoTo(ctx context.Context, by store.Actor, revision int64) error {
	_, err := m.undoing().Restore(ctx, by, revision)
	return err
}

// UndoHost is [Manager.ForceChange] for an undo.
func (m *Manager) UndoHost(ctx context.Context, by store.Actor, host string, want *spec.Config) error {
	_, err := m.undoing().ForceChange(ctx, by, host, want)
	return err
}

// checkUndo is [Manager.checkChange] for an undo.
func checkUndo(tx *store.Tx, h *api.Host, have, next *spec.Config) error {
	return cmp.Or(checkMove(tx, h, have, next), checkFamily(have, next), checkKeepsIPv6(tx, h, have, next),
		checkKubernetesChange(have.Kubernetes, next.Kubernetes))
}
