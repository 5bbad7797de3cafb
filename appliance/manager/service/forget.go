package service

import (
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/manager/service/ceph"
	"roost/appliance/manager/service/site"
	"roost/appliance/store"
)

// Blockers returns the reasons of the components not to forget a host.
func (m *Manager) Blockers(tx *store.Tx, h *api.Host, want *api.ForgetRequest) []api.Blocker {
	return blockers(store.Placement(tx), m.facts(tx), h, want)
}

// Depart records the departure of a host that tx is about to remove.
func (m *Manager) Depart(tx *store.Tx, h *api.Host, keepDisks bool) {
	p := store.Placement(tx).Clone()
	f := m.facts(tx)
	if h.Phase != api.InService || f.Config.Kubernetes == nil && f.Config.Ceph == nil && p.Cloud == nil {
		return
	}
	if len(store.Placements().Scan(tx)) == 0 {
		step(p, f) // the first placement
	}
	expose(p, f, h)
	depart(p, api.Departure{
		Host: h.ID, Name: h.Name, Addresses: m.config.Addresses(tx, h), KeepDisks: keepDisks, Since: f.Now,
	})
	store.Placements().Put(tx, p)
}

// exposeDrained records that a drained host keeps its secrets, unless it erases its disks as it leaves.
func exposeDrained(p *api.Placement, f *facts, h *api.Host) {
	if h.Lock == nil || !h.Lock.ResetArmed {
		expose(p, f, h)
	}
}

// depart records the departure of a forgotten host, in place of its drain if it has one.
func depart(p *api.Placement, d api.Departure) {
	d.State = api.Blocklisting
	p.Departures = slices.DeleteFunc(p.Departures, func(old api.Departure) bool { return old.Host == d.Host })
	p.Departures = append(p.Departures, d)
}

// Revise changes whether the OSDs of the forgotten host with this name are kept. It returns that host's ID, or "" if
// there is nothing to change.
func (m *Manager) Revise(tx *store.Tx, name string, keepDisks bool) (host string) {
	p := store.Placement(tx).Clone()
	for i := range p.Departures {
		d := &p.Departures[i]
		if d.Name != name || d.KeepDisks == keepDisks || d.Replaced || d.State == api.Draining ||
			keepDisks && d.State == api.Removed {
			continue
		}
		d.KeepDisks = keepDisks
		host = d.Host
		if d.State == api.Removed {
			d.State = api.Removing
			d.Since = tx.Now()
		}
	}
	if host != "" {
		store.Placements().Put(tx, p)
	}
	return host
}

func blockers(p *api.Placement, f *facts, h *api.Host, want *api.ForgetRequest) (list []api.Blocker) {
	add := func(final bool, reason string) {
		if reason != "" {
			list = append(list, api.Blocker{Reason: reason, Final: final})
		}
	}
	only := func(role api.Instances) bool {
		return role.Has(h.ID) && !slices.ContainsFunc(role.Members(), func(in api.Instance) bool {
			return in.Host != h.ID && f.Host(in.Host) != nil
		})
	}
	hasCeph := f.RunsCeph(p)
	if f.Config.OpenStack != nil && p.OpenStack.Has(h.ID) && !p.Cloud.FailsOver() {
		add(true, "the control plane of OpenStack runs on it, and cannot move; "+
			"remove openstack from the site's configuration first, with roost site config")
	}
	if site.Online(h) && p.Cloud != nil && h.Cloud().Guests {
		add(true, "it runs VMs; move them with roost host lock "+h.Name)
	}
	if h.LocalVolumes > 0 {
		add(false, fmt.Sprintf("the data of its local volumes (%d) cannot move, and would be lost; copy it, and delete "+
			"their claims, which kubectl describe pv shows with the host's ID %s", h.LocalVolumes, h.ID))
	}
	if want.Drain {
		if !site.Online(h) {
			add(true, "it is offline; roost host forget without --drain removes a dead host")
		}
		if hasCeph && site.OSDsOf(h) > 0 {
			add(true, ceph.CheckSpace(p, f.Facts, h))
		}
		return list
	}
	if hasCeph && only(p.Monitors) {
		add(false, "it has the only Ceph monitor; move that with --drain, "+
			"or run roost ceph rebuild afterwards if the host is lost")
	} else if hasCeph && ceph.NeedsMonitor(p, f.Facts, h) {
		add(false, "Ceph's monitors would have no quorum without it; repair the others first, see roost site status")
	}
	if hasCeph && f.HasDisks(h) && !want.KeepDisks && !slices.Contains(f.Data(p).Drained, h.ID) {
		add(false, ceph.CheckCopies(p, f.Facts, h))
	}
	return list
}
