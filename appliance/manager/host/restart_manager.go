package host

import (
	"cmp"
	"context"

	"roost/appliance/api"
	"roost/appliance/store"
)

// Restart asks a host to restart once, gracefully. If it is called again with Now set, the host stops waiting for
// running work, also when an update is waiting to restart it. Unless forced, it refuses to break the quorum or
// to make data unavailable.
func (m *Manager) Restart(
	ctx context.Context, by store.Actor, ref string, want *api.Restart, force bool,
) (*api.Host, error) {
	return m.change(ctx, by, ref, "restart host", func(tx *store.Tx, h *api.Host) error {
		off := isOff(h)
		switch {
		case off && h.Availability == api.Offline:
			return api.Conflict.Errorf("cannot restart host %s: it is shut down; run roost host power %[1]s on", h.Name)
		case h.Phase != api.InService:
			return api.Conflict.Errorf("cannot restart host %s: it is %s", h.Name, h.Phase)
		case h.Restart != nil && !off && covers(h.Restart, want.Now, force):
			return nil // already requested
		}
		all := store.Hosts().Scan(tx)
		err := cmp.Or(h.CheckQuorum("restart", all, store.Votes().Scan(tx)), h.CheckTurn("restart", all))
		if err != nil && !force {
			return err
		}
		next := api.Restart{ID: tx.NextID(), Now: want.Now, Force: force, By: by.Name, Time: tx.Now()}
		if h.Restart != nil && !off {
			next.ID = h.Restart.ID
		}
		h.Restart = &next
		return nil
	})
}

// covers reports whether a pending request is at least as urgent as a new one.
func covers(pending *api.Restart, now, force bool) bool {
	return pending.Now || !now && (pending.Force || !force)
}

// updateRestart records the reported impact of a restart, and clears a request that the host has completed.
func updateRestart(h *api.Host, r *api.Report) {
	h.Level = r.Level
	h.Supports = r.Supports
	h.Stop = r.Stop
	h.ShutdownStage = r.ShutdownStage
	if h.Restart != nil && h.Restart.ID == r.Restarted {
		h.Restart = nil
	}
}
