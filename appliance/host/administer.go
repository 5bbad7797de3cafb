package host

import (
	"context"
	"strings"

	"roost/appliance/api"
	"roost/appliance/fault/hold"
	"roost/appliance/store"
)

// Lock asks a host to run no loads. The host is locked once they have left, or at once if forced.
func (m *Manager) Lock(
	ctx context.Context, by store.Actor, ref string, want *api.Administration,
) (*api.Administered, error) {
	return m.administer(ctx, by, ref, want, administration{
		verb:    "lock",
		against: againstLock,
		done:    func(h *api.Host) bool { return h.Lock != nil && (h.Lock.Force || !want.Force) },
		do: func(tx *store.Tx, h *api.Host) {
			lock := api.Lock{ID: tx.NextID(), By: by.Name, Time: tx.Now()}
			if h.Lock != nil {
				lock = *h.Lock
			}
			if lock.Force = want.Force; want.Force {
				h.Administrative = api.Locked
			}
			h.Lock = &lock
			h.Reason = explain(h, "")
		},
	})
}

// Unlock lets loads run on a host again. It also takes back a lock whose loads have not left yet.
func (m *Manager) Unlock(
	ctx context.Context, by store.Actor, ref string, want *api.Administration,
) (*api.Administered, error) {
	return m.administer(ctx, by, ref, want, administration{
		verb:    "unlock",
		against: notInService,
		done:    func(h *api.Host) bool { return h.Lock == nil && h.Administrative == api.Unlocked },
		do: func(_ *store.Tx, h *api.Host) {
			if h.Lock != nil && h.Reason == explain(h, "") {
				h.Reason = ""
			}
			h.Lock, h.Administrative = nil, api.Unlocked
		},
	})
}

// Shutdown asks a host to stop everything in order and to switch itself off.
func (m *Manager) Shutdown(
	ctx context.Context, by store.Actor, ref string, want *api.Administration,
) (*api.Administered, error) {
	return m.administer(ctx, by, ref, want, administration{
		verb:    "shut down",
		against: againstShutdown,
		done:    func(h *api.Host) bool { return isOff(h) && (h.Restart.Now || !want.Now) },
		do: func(tx *store.Tx, h *api.Host) {
			next := api.Restart{ID: tx.NextID(), Now: want.Now, Off: true, By: by.Name, Time: tx.Now()}
			if isOff(h) {
				next.ID = h.Restart.ID
			}
			h.Restart = &next
		},
	})
}

// isOff reports whether a host was asked to shut down, and has not been switched on since.
func isOff(h *api.Host) bool { return h.Restart != nil && h.Restart.Off }

// administration is one of the requests above.
type administration struct {
	verb    string
	against func(h *api.Host, site surroundings) []api.Objection
	done    func(*api.Host) bool // the host has this request already
	do      func(*store.Tx, *api.Host)
}

func (m *Manager) administer(
	ctx context.Context, by store.Actor, ref string, want *api.Administration, a administration,
) (out *api.Administered, err error) {
	look := func(tx *store.Tx) error {
		h, err := store.FindHost(tx, ref)
		if err != nil {
			return err
		}
		out = &api.Administered{Host: h}
		if !a.done(h) {
			all := store.Hosts().Scan(tx)
			out.Objections = a.against(h,
				surroundings{all, store.Votes().Scan(tx), hold.Of(store.Alarms().Scan(tx), all, nil)})
		}
		return nil
	}
	if want.DryRun {
		return out, m.config.Store.View(ctx, look)
	}
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		if err := look(tx); err != nil {
			return err
		}
		h := out.Host
		if a.done(h) {
			return nil
		}
		if err := refusal(a.verb, h.Name, out.Objections, want.Force); err != nil {
			return err
		}
		a.do(tx, h)
		store.Observe(tx, h, nil)
		detail := "name " + h.Name
		if len(out.Objections) > 0 {
			detail += ", although " + reasons(out.Objections)
		}
		tx.Audit(by, a.verb+" host", "host/"+h.ID, detail)
		return nil
	})
	return out, err
}

// refusal returns the error for objections that are not overridden.
func refusal(verb, host string, objections []api.Objection, force bool) error {
	var final []api.Objection
	for _, o := range objections {
		if o.Final {
			final = append(final, o)
		}
	}
	switch {
	case len(final) > 0:
		return api.Conflict.Errorf("cannot %s host %s: %s", verb, host, reasons(final))
	case len(objections) > 0 && !force:
		problem := api.Conflict.Errorf("cannot %s host %s: %s", verb, host, reasons(objections))
		problem.Hint = "--force overrides this"
		return problem
	}
	return nil
}

func reasons(list []api.Objection) string {
	texts := make([]string, len(list))
	for i, o := range list {
		texts[i] = o.Reason
	}
	return strings.Join(texts, "; ")
}
