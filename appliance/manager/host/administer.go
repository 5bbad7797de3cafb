package host

import (
	"context"
	"slices"

	"roost/appliance/api"
	"roost/appliance/api/hold"
	"roost/appliance/store"
)

// Lock requests that a host run no workloads. The host is locked once it is drained, or immediately if forced.
func (m *Manager) Lock(
	ctx context.Context, by store.Actor, ref string, want *api.AdminRequest,
) (*api.AdminResult, error) {
	return m.administer(ctx, by, ref, want, administration{
		verb:     "lock",
		precheck: precheckLock,
		done: func(h *api.Host) bool {
			return h.Lock != nil && !h.Lock.Temporary && (h.Lock.Force || !want.Force)
		},
		apply: func(tx *store.Tx, h *api.Host) { setLock(tx, h, by, want.Force, false) },
	})
}

// Drain locks a host that the site then forgets. blockers returns the other reasons not to.
func (m *Manager) Drain(
	ctx context.Context, by store.Actor, ref string, want *api.AdminRequest,
	blockers func(*store.Tx, *api.Host) []api.Blocker,
) (*api.AdminResult, error) {
	return m.administer(ctx, by, ref, want, administration{
		verb:     "drain",
		precheck: precheckLock,
		blockers: blockers,
		done:     func(h *api.Host) bool { return h.Lock != nil && h.Lock.Forget && (h.Lock.Force || !want.Force) },
		apply:    func(tx *store.Tx, h *api.Host) { setLock(tx, h, by, want.Force, true) },
	})
}

// setLock locks a host, or adds to its lock.
func setLock(tx *store.Tx, h *api.Host, by store.Actor, force, forget bool) {
	lock := api.Lock{ID: tx.NextID(), By: by.Name, Time: tx.Now()}
	if h.Lock != nil {
		lock = *h.Lock
	}
	lock.Force = lock.Force || force
	lock.Forget = lock.Forget || forget
	if force {
		h.Administrative = api.Locked
	}
	lock.Temporary = false
	h.Lock = &lock
	h.SetReason(api.CodeLocked, lockReason(h))
}

// Unlock allows workloads on a host again. It also cancels a drain.
func (m *Manager) Unlock(
	ctx context.Context, by store.Actor, ref string, want *api.AdminRequest,
) (*api.AdminResult, error) {
	return m.administer(ctx, by, ref, want, administration{
		verb:     "unlock",
		precheck: checkInService,
		done:     func(h *api.Host) bool { return h.Lock == nil && h.Administrative == api.Unlocked },
		apply: func(_ *store.Tx, h *api.Host) {
			if h.Lock != nil && h.ReasonCode == api.CodeLocked {
				h.SetReason("", "")
			}
			h.Lock = nil
			h.Administrative = api.Unlocked
		},
	})
}

// Shutdown requests a graceful shutdown and power-off of a host.
func (m *Manager) Shutdown(
	ctx context.Context, by store.Actor, ref string, want *api.AdminRequest,
) (*api.AdminResult, error) {
	return m.administer(ctx, by, ref, want, administration{
		verb:     "shut down",
		precheck: precheckShutdown,
		done:     func(h *api.Host) bool { return isOff(h) && covers(h.Restart, want.Now, want.Force) },
		apply: func(tx *store.Tx, h *api.Host) {
			next := api.Restart{
				ID: tx.NextID(), Now: want.Now, Force: want.Force, Off: true, By: by.Name, Time: tx.Now(),
			}
			if isOff(h) {
				next.ID = h.Restart.ID
			}
			h.Restart = &next
		},
	})
}

// isOff reports whether a host was requested to shut down and has not been powered on since.
func isOff(h *api.Host) bool { return h.Restart != nil && h.Restart.Off }

// administration is a lock, unlock or shutdown request.
type administration struct {
	verb     string
	precheck func(h *api.Host, site siteState) []api.Blocker
	blockers func(*store.Tx, *api.Host) []api.Blocker // blockers of other managers; may be nil
	done     func(*api.Host) bool                     // reports whether the request is already in effect
	apply    func(*store.Tx, *api.Host)
}

func (m *Manager) administer(
	ctx context.Context, by store.Actor, ref string, want *api.AdminRequest, a administration,
) (out *api.AdminResult, err error) {
	check := func(tx *store.Tx) error {
		h, err := store.FindHost(tx, ref)
		if err != nil {
			return err
		}
		out = &api.AdminResult{Host: h, Unchanged: a.done(h)}
		if !out.Unchanged {
			all := store.Hosts().Scan(tx)
			out.Blockers = a.precheck(h,
				siteState{all, store.Votes().Scan(tx), hold.Of(store.Alarms().Scan(tx), all, nil)})
			if a.blockers != nil {
				out.Blockers = slices.Concat(out.Blockers, a.blockers(tx, h))
			}
		}
		return nil
	}
	if want.DryRun {
		return out, m.config.Store.View(ctx, check)
	}
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		if err := check(tx); err != nil {
			return err
		}
		h := out.Host
		if out.Unchanged {
			return nil
		}
		if err := api.Refusal(a.verb, h.Name, out.Blockers, want.Force); err != nil {
			return err
		}
		a.apply(tx, h)
		store.Observe(tx, h, nil)
		detail := "name " + h.Name
		if len(out.Blockers) > 0 {
			detail += ", although " + api.Reasons(out.Blockers)
		}
		tx.Audit(by, a.verb+" host", "host/"+h.ID, detail)
		return nil
	})
	return out, err
}
