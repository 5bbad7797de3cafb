package software

import (
	"context"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
)

// switchOver makes another controller active if this one is about to restart on request. Otherwise the site's address
// would stay on it while its ingress and gateways stop. Updates do the same in [step].
func (m *Manager) switchOver(ctx context.Context) error {
	hosts := map[string]*api.Host{}
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		if all := store.Hosts().Scan(tx); slices.ContainsFunc(all, leavesSoon) {
			for _, h := range all {
				hosts[h.ID] = h
			}
		}
		return nil
	})
	if err != nil || len(hosts) == 0 {
		return err
	}
	if next := m.controllers(ctx).relief(hosts); next != "" {
		return m.config.Handover(ctx, next)
	}
	return nil
}

// leavesSoon reports whether a controller with components has a pending restart, shutdown or rollback.
func leavesSoon(h *api.Host) bool {
	return h.Personality.RunsControlPlane() && len(h.Components) > 0 && h.Availability != api.Offline &&
		(h.Restart != nil || h.Software.Rollback != "")
}

// relief returns the controller that should take over from an active one that leaves soon, or "".
func (c Controllers) relief(hosts map[string]*api.Host) string {
	if active := hosts[c.Active]; active == nil || !leavesSoon(active) {
		return ""
	}
	for _, id := range c.successors(hosts) {
		h := hosts[id]
		if h != nil && h.Availability == api.Available && h.Restart == nil && h.Software.Rollback == "" &&
			h.Software.Wanted == nil && !h.Software.Updating() {
			return id
		}
	}
	return ""
}
