package host

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images/sleep"
)

// Reset drains a host, which erases its disks once the site has forgotten it. blockers returns the reasons not to
// forget it. The only host of a site takes the site with it.
func (m *Manager) Reset(
	ctx context.Context, by store.Actor, ref string, want *api.AdminRequest,
	blockers func(*store.Tx, *api.Host) []api.Blocker,
) (*api.AdminResult, error) {
	alone := func(tx *store.Tx, h *api.Host) bool {
		return !slices.ContainsFunc(store.Hosts().Scan(tx), func(other *api.Host) bool {
			return other.ID != h.ID && (other.Phase != api.Discovered || other.IsFormer())
		})
	}
	return m.administer(ctx, by, ref, want, administration{
		verb:     "reset",
		precheck: precheckReset,
		blockers: func(tx *store.Tx, h *api.Host) []api.Blocker {
			if alone(tx, h) {
				return []api.Blocker{{Reason: "it is the only host, so the site and its local backups are erased too"}}
			}
			return blockers(tx, h)
		},
		done: func(h *api.Host) bool { return h.Lock != nil && h.Lock.Reset && (h.Lock.Force || !want.Force) },
		apply: func(tx *store.Tx, h *api.Host) {
			setLock(tx, h, by, want.Force, false)
			h.Lock.Forget = !alone(tx, h)
			h.Lock.Reset = true
			h.SetReason(api.CodeLocked, lockReason(h))
		},
	})
}

func precheckReset(h *api.Host, site siteState) []api.Blocker {
	switch {
	case h.Phase != api.InService:
		return checkInService(h, site)
	case !slices.Contains(h.Supports, api.Resets):
		return []api.Blocker{{Reason: "it has no disk to erase, because it is a container", Final: true}}
	case h.Availability == api.Offline:
		return []api.Blocker{{Reason: "it is offline, and only a running host can erase its disks", Final: true}}
	}
	return precheckLock(h, site)
}

// armedFile is not empty while a reset is armed.
const armedFile = "reset-armed"

// Resets is the [Part] that starts the erasure of this host. The site cannot send orders to a host that it has
// forgotten, so it arms the host first.
type Resets struct {
	Files Files
	Erase func(context.Context) error // requests the erasure, and restarts the host
	Log   *slog.Logger

	armed atomic.Bool
	due   chan struct{}
}

// Load reads whether the host is armed.
func (r *Resets) Load() {
	text, _ := r.Files.Read(armedFile) // without it, nothing is erased
	r.armed.Store(len(text) > 0)
	r.due = make(chan struct{}, 1)
}

// Report adds the feature, and whether the host is armed.
func (r *Resets) Report(_ context.Context, report *api.Report) error {
	report.Supports = append(report.Supports, api.Resets)
	report.ResetArmed = r.armed.Load()
	return nil
}

// Apply arms or disarms the host.
func (r *Resets) Apply(_ context.Context, orders *api.Orders) error {
	lock := orders.Lock
	text := ""
	if lock != nil && lock.Reset {
		text = lock.ID
	}
	if armed := text != ""; armed != r.armed.Load() {
		r.armed.Store(false)
		if err := r.Files.Write(armedFile, []byte(text)); err != nil {
			return err
		}
		r.armed.Store(armed)
	}
	if lock != nil && lock.ResetArmed && !lock.Forget {
		r.Forgotten()
	}
	return nil
}

// Forgotten starts the erasure if the host is armed.
func (r *Resets) Forgotten() {
	if r.armed.Load() && len(r.due) == 0 {
		r.due <- struct{}{}
	}
}

// Run waits until the erasure is due, or ctx ends.
func (r *Resets) Run(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case <-r.due:
	}
	r.Log.Warn("restarting to erase the disks of this host")
	for {
		if err := r.Erase(ctx); err != nil && ctx.Err() == nil {
			r.Log.Error("cannot reset this host, retrying", "error", err)
		}
		if !sleep.For(ctx, pollInterval) {
			return nil
		}
	}
}
