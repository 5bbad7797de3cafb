package enroll

import (
	"context"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// Departures removes forgotten hosts from the site's components; the service manager implements it.
type Departures interface {
	// Blockers returns the reasons of the components not to forget a host.
	Blockers(*store.Tx, *api.Host, *api.ForgetRequest) []api.Blocker
	// Depart records the departure of a host that is about to be removed.
	Depart(tx *store.Tx, h *api.Host, keepDisks bool)
	// Revise changes whether the OSDs of a forgotten host are kept. It returns its ID, or "" if nothing changes.
	Revise(tx *store.Tx, name string, keepDisks bool) (host string)
}

// Forget removes a host from the site. Its certificate still verifies, but without a record it gives no access. If ref
// names a host that is forgotten already, Forget changes whether its OSDs are kept.
func (m *Manager) Forget(
	ctx context.Context, by store.Actor, ref string, want *api.ForgetRequest,
) (out *api.AdminResult, err error) {
	remove := func(tx *store.Tx) (err error) { out, err = m.forget(tx, by, ref, want); return err }
	if err := m.config.Store.View(ctx, remove); err != nil {
		return nil, err
	}
	if m.config.Removable != nil { // any host may be a voter
		if err = m.config.Removable(ctx, out.Host.ID); want.DryRun && api.Conflict.In(err) {
			out.Blockers = append(out.Blockers, api.Blocker{Reason: err.Error(), Final: true})
			err = nil
		}
	}
	if err != nil || want.DryRun {
		return out, err
	}
	if _, err := m.config.Store.Update(ctx, remove); err != nil {
		return nil, err
	}
	m.wakeAll()
	return out, nil
}

func (m *Manager) forget(tx *store.Tx, by store.Actor, ref string, want *api.ForgetRequest) (*api.AdminResult, error) {
	h, err := store.FindHost(tx, ref)
	// A successor with the name waits for the removal, so the disks to keep are those of the forgotten host.
	if (api.NotFound.In(err) || want.KeepDisks) && m.config.Departures != nil {
		if id := m.config.Departures.Revise(tx, ref, want.KeepDisks); id != "" {
			var blockers []api.Blocker
			detail := "name " + ref + ", keeping its disks"
			if !want.KeepDisks {
				detail = "name " + ref + ", purging its disks"
				blockers = []api.Blocker{{
					Reason: "it is forgotten already, and the OSDs that were kept for its reinstallation would be purged",
				}}
			}
			tx.Audit(by, "forget host", "host/"+id, detail)
			return refuse(want, &api.Host{Schema: 1, ID: id, Name: ref}, blockers)
		}
	}
	if err != nil {
		return nil, err
	}
	out, err := refuse(want, h, append(m.Blockers(tx, h, want), instanceBlockers(store.ServiceGroups().Scan(tx), h)...))
	if err != nil || want.DryRun {
		return out, err
	}
	if m.config.Departures != nil {
		m.config.Departures.Depart(tx, h, want.KeepDisks)
	}
	detail := "name " + h.Name
	if want.KeepDisks {
		detail += ", keeping its disks"
	}
	if len(out.Blockers) > 0 {
		detail += ", although " + api.Reasons(out.Blockers)
	}
	forget(tx, h)
	tx.Audit(by, "forget host", "host/"+h.ID, detail)
	return out, nil
}

// refuse returns the result of a request, with an error if its blockers prevent it.
func refuse(want *api.ForgetRequest, h *api.Host, blockers []api.Blocker) (*api.AdminResult, error) {
	out := &api.AdminResult{Host: h, Blockers: blockers}
	if want.DryRun {
		return out, nil
	}
	return out, api.Refusal("forget", h.Name, blockers, want.Force)
}

// Blockers returns the reasons not to forget a host, now or after a drain.
func (m *Manager) Blockers(tx *store.Tx, h *api.Host, want *api.ForgetRequest) []api.Blocker {
	if h.Phase != api.InService {
		return nil
	}
	own := m.config.Authority.Host()
	another := slices.ContainsFunc(store.Hosts().Scan(tx), func(o *api.Host) bool {
		return o.ID != h.ID && o.Personality.RunsControlPlane() && o.Phase == api.InService
	})
	relieved := slices.ContainsFunc(store.Votes().Scan(tx), func(v *api.Member) bool {
		o := store.Hosts().Peek(tx, v.Host)
		return v.State == api.Voter && o != nil && o.ID != h.ID && o.Personality.RunsControlPlane()
	})
	switch {
	case own == "" && h.Personality.RunsControlPlane() || own == h.ID && !another:
		return []api.Blocker{{Reason: "it is the controller of this site", Final: true}}
	case own == h.ID && !(want.Drain && relieved): // a draining controller hands over by itself
		return []api.Blocker{{Final: true, Reason: "it is the active controller of this site; " +
			"let another controller take over with roost site handover, then repeat the command"}}
	case m.config.Departures == nil:
		return nil
	}
	return m.config.Departures.Blockers(tx, h, want)
}

// Remove removes a host whose departure is recorded.
func Remove(tx *store.Tx, by store.Actor, h *api.Host) {
	// frozen: roost audit of release 0.4 takes the name of a removed host from this detail
	tx.Audit(by, "forget host", "host/"+h.ID, "name "+h.Name) // while the store has the host's name
	forget(tx, h)
	if h.Lock != nil && h.Lock.ResetArmed {
		removals().PutAs(tx, h.ID, &removal{Schema: 1, Name: h.Name, Key: h.Fingerprint, Reset: h.Lock.ID})
	}
}

// ResetOf returns the ID of the lock with which a removed host was drained for a reset. It returns "" for a host that
// an operator has forgotten in another way, because its disks may have the only copy of data.
func (m *Manager) ResetOf(ctx context.Context, host string) (id string, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		if r := removals().Get(tx, host); r != nil {
			id = r.Reset
		}
		return nil
	})
	return id, err
}

// checkSuccessor refuses to let the disk entries of a forgotten host wipe the disks of a new host with its name.
func checkSuccessor(tx *store.Tx, config *spec.Config, a *api.Approval) error {
	name := config.Hostname
	succeeds := slices.ContainsFunc(store.Placement(tx).Departures,
		func(d api.Departure) bool { return d.Name == name })
	if !succeeds || config.Ceph == nil || a.Wipe {
		return nil
	}
	for _, d := range config.Ceph.Disks {
		if d.Host == name && d.Wipe {
			return &api.Problem{
				Kind: api.Conflict,
				Detail: fmt.Sprintf("cannot approve host %s: ceph.disks still lists %s of the forgotten host %s with wipe",
					name, d.Path, name),
				Hint: "correct the entry with roost site config --edit, or allow erasing the disk with --wipe",
			}
		}
	}
	return nil
}
