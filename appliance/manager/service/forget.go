package service

import (
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
)

// Blockers returns the reasons of the components not to forget a host.
func (m *Manager) Blockers(tx *store.Tx, h *api.Host, want *api.ForgetRequest) []api.Blocker {
	return blockers(store.Placement(tx), m.facts(tx), h, want)
}

// Depart records the departure of a host that tx is about to remove.
func (m *Manager) Depart(tx *store.Tx, h *api.Host, keepDisks bool) {
	p, f := store.Placement(tx).Clone(), m.facts(tx)
	if h.Phase != api.InService || f.config.Kubernetes == nil && f.config.Ceph == nil && p.Cloud == nil {
		return
	}
	if len(store.Placements().Scan(tx)) == 0 {
		step(p, f) // the first placement
	}
	expose(p, f, h)
	depart(p, api.Departure{
		Host: h.ID, Name: h.Name, Addresses: m.config.Addresses(tx, h), KeepDisks: keepDisks, Since: f.now,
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
		if d.KeepDisks, host = keepDisks, d.Host; d.State == api.Removed {
			d.State, d.Since = api.Removing, tx.Now()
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
			return in.Host != h.ID && f.host(in.Host) != nil
		})
	}
	ceph := f.runsCeph(p)
	if f.config.OpenStack != nil && p.OpenStack.Has(h.ID) && !p.Cloud.FailsOver() {
		add(true, "the control plane of OpenStack runs on it, and cannot move; "+
			"remove openstack from the site's configuration first, with roost site config")
	}
	if online(h) && p.Cloud != nil && h.Cloud().Guests {
		add(true, "it runs VMs; move them with roost host lock "+h.Name)
	}
	if h.LocalVolumes > 0 {
		add(false, fmt.Sprintf("the data of its local volumes (%d) cannot move, and would be lost; copy it, and delete "+
			"their claims, which kubectl describe pv shows with the host's ID %s", h.LocalVolumes, h.ID))
	}
	if want.Drain {
		if !online(h) {
			add(true, "it is offline; roost host forget without --drain removes a dead host")
		}
		if ceph && osdsOf(h) > 0 {
			add(true, checkSpace(p, f, h))
		}
		return list
	}
	if ceph && only(p.Monitors) {
		add(false, "it has the only Ceph monitor; move that with --drain, "+
			"or run roost ceph rebuild afterwards if the host is lost")
	} else if ceph && needsMonitor(p, f, h) {
		add(false, "Ceph's monitors would have no quorum without it; repair the others first, see roost site status")
	}
	if ceph && f.hasDisks(h) && !want.KeepDisks && !slices.Contains(f.data(p).Drained, h.ID) {
		add(false, checkCopies(p, f, h))
	}
	return list
}

// needsMonitor reports whether the monitors have a quorum that the loss of a host would end.
func needsMonitor(p *api.Placement, f *facts, h *api.Host) bool {
	s := monitorStep{f, p}
	names := s.monitorMap()
	return s.status(h.ID).InQuorum && slices.Contains(names, h.Name) && !s.mayRemove(h.Name, names)
}

// checkCopies returns the reason not to purge a host's OSDs without draining them, or "".
func checkCopies(p *api.Placement, f *facts, h *api.Host) string {
	const keep = "--keep-disks keeps them for a reinstallation"
	if online(h) {
		return "its OSDs would be purged with their data; --drain moves the data first, and " + keep
	}
	data, lost := f.data(p), 1
	for _, name := range data.Hosts { // also forgotten ones, whose data may not have been recreated yet
		if name != h.Name && !online(f.named(name)) {
			lost++
		}
	}
	if data.Inactive || lost*max(data.ReplicasPerHost, 1) >= data.Replicas {
		return "its OSDs may have the last copies of some data, and would be purged; " + keep
	}
	return ""
}

// fullPercent is the part of their capacity that the remaining hosts may need after a drain.
const fullPercent = 80

// checkSpace returns the reason why the other hosts cannot take over a host's data, or "".
func checkSpace(p *api.Placement, f *facts, h *api.Host) string {
	data, copies := f.data(p), f.config.Ceph.Defaults().Copies
	if data.Replicas == 0 {
		return "the state of Ceph is unknown, as just after a failover; try again, or see roost site status"
	}
	perHost := copies
	if data.FailureDomain == "host" {
		if perHost = 1; copies == 4 && data.ReplicasPerHost == 2 {
			perHost = 2
		}
	}
	hosts, replicas, space := 0, 0, int64(0)
	for _, other := range f.hosts {
		if n := min(osdsOf(other), perHost); other.ID != h.ID && n > 0 && online(other) && !drains(other) {
			hosts, replicas = hosts+1, replicas+n
			space += min(other.Data.Capacity/100*fullPercent, int64(n)*data.Stored)
		}
	}
	fit, problem := replicas, fmt.Sprintf("too few hosts and disks would remain online (hosts with OSDs: %d)", hosts)
	if data.Stored > 0 && int(space/data.Stored) < fit {
		fit, problem = int(space/data.Stored), fmt.Sprintf("the other hosts would be over %d %% full", fullPercent)
	}
	switch {
	case fit >= copies:
		return ""
	case fit == 0:
		return problem + "; add disks to other hosts first"
	}
	return fmt.Sprintf("Ceph keeps %d copies, and %s; add disks to another host, or set copies: %d with roost site config",
		copies, problem, fit)
}
