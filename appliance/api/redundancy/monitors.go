package redundancy

import (
	"slices"

	"roost/appliance/api"
)

// monitors returns the quorum of Ceph's monitors.
func (m *Model) monitors() *group {
	role := m.site.Placement.Monitors
	var newest api.MonitorStatus // of the monitors in the quorum
	for _, in := range role {
		h := m.hosts[in.Host]
		if h != nil && !offline(h) && monitorOf(h).InQuorum && monitorOf(h).Epoch >= newest.Epoch {
			newest = monitorOf(h)
		}
	}
	var list []provider
	lost := 0
	for _, in := range role {
		if in.State != api.Joined && !slices.Contains(newest.Map, in.Name) {
			continue // not yet, or no longer, in the monitor map
		}
		p := provider{Host: m.host(in.Host, in.Name), weight: 1}
		if s := monitorOf(p.Host); !s.InQuorum {
			p.faulty = !s.Running || s.Stalled && newest.InQuorum
			p.pending = !p.faulty
		}
		if p.Phase == "" || p.Monitor != nil && !p.Monitor.Exists {
			lost++
		}
		list = append(list, p)
	}
	g := majority(list)
	g.stopped = !newest.InQuorum
	g.growth = m.moreInstances("Ceph has fewer than three monitors", api.Ceph, role)
	witness := slices.ContainsFunc(m.site.Members, func(v api.Member) bool { return v.Witness })
	if ceph := m.site.Config.Ceph; witness && len(m.controllers()) == 2 && ceph != nil && !ceph.Monitor {
		g.growth.remedy = "Set ceph.monitor for the witness, or approve a third controller"
		g.growth.next = editSite
	} else if witness && len(m.controllers()) == 2 {
		g.growth.remedy = "Wait for the monitor on the witness, which needs a release with Ceph"
		g.growth.next = ""
	}
	g.report = advice{"the monitors run, but have no quorum",
		"If that lasts, check the network and the clocks of the monitors' hosts", "roost alarm list"}
	switch {
	case m.site.Placement.Rebuild != nil:
		g.stopped = true
		g.repair = advice{"the monitors are being rebuilt", "Wait until the rebuild has finished", ""}
	case slices.ContainsFunc(m.site.Hosts, m.site.Placement.HoldsCeph):
		g.repair = advice{"a new major version of Ceph stays stopped until it is confirmed",
			"Confirm it when the update has ended, or undo the update", "roost update finish"}
	case m.site.Placement.Founder == "" && lost > g.spare:
		g.repair = advice{"too many monitors have lost their databases", "Restore the monitors", "roost ceph rebuild"}
	}
	return g
}

// monitorOf returns the state of a host's monitor. One that the host has not reported does not count as lost.
func monitorOf(h *api.Host) api.MonitorStatus {
	if h.Monitor != nil {
		return *h.Monitor
	}
	return api.MonitorStatus{Exists: true}
}
