package software

import (
	"context"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
)

// switchOver makes another controller active if this one is about to restart or leave on request. Otherwise the site's
// address would stay on it while its ingress and gateways stop. Updates do the same in [step].
func (m *Manager) switchOver(ctx context.Context) error {
	hosts := map[string]*api.Host{}
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		if all := store.Hosts().Scan(tx); slices.ContainsFunc(all, leavesSoon) && tx.Shutdown() == nil {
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

// leavesSoon reports whether a controller is draining, or has components and a pending restart, shutdown or rollback.
func leavesSoon(h *api.Host) bool {
	return h.Personality.RunsControlPlane() && h.Availability != api.Offline &&
		(drains(h) || len(h.Components) > 0 && (h.Restart != nil || h.Software.Rollback != ""))
}

func drains(h *api.Host) bool { return h.Lock != nil && h.Lock.Forget }

// relief returns the controller that should take over from an active one that leaves soon, or "".
func (c Controllers) relief(hosts map[string]*api.Host) string {
	if active := hosts[c.Active]; active == nil || !leavesSoon(active) {
		return ""
	}
	for _, id := range c.successors(hosts) {
		h := hosts[id]
		if h != nil && h.Availability == api.Available && h.Restart == nil && h.Software.Rollback == "" &&
			h.Software.Wanted == nil && !h.Software.Updating() && !drains(h) {
			return id
		}
	}
	return ""
}
