package ceph

import (
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/manager/service/site"
)

// Blocker returns the reason why no host can change the Ceph cluster, or "".
func Blocker(p *api.Placement, f *site.Facts) string {
	quorum := slices.ContainsFunc(f.Hosts, func(h *api.Host) bool {
		return site.Online(h) && h.Monitor != nil && h.Monitor.InQuorum
	})
	switch {
	case !quorum:
		return "Ceph's monitors have no quorum; power their hosts on, or run roost ceph rebuild if they are lost"
	case f.Coordinator(p, p.Managers) == nil:
		return "the host that coordinates Ceph is offline; see roost host list"
	}
	return ""
}

// NeedsMonitor reports whether the monitors have a quorum that the loss of a host would end.
func NeedsMonitor(p *api.Placement, f *site.Facts, h *api.Host) bool {
	s := monitorStep{f, p}
	names := s.monitorMap()
	return s.status(h.ID).InQuorum && slices.Contains(names, h.Name) && !s.mayRemove(h.Name, names)
}

// CheckCopies returns the reason not to purge a host's OSDs without draining them, or "".
func CheckCopies(p *api.Placement, f *site.Facts, h *api.Host) string {
	const keep = "--keep-disks keeps them for a reinstallation"
	if site.Online(h) {
		return "its OSDs would be purged with their data; --drain moves the data first, and " + keep
	}
	data := f.Data(p)
	lost := 1
	for _, name := range data.Hosts { // also forgotten ones, whose data may not have been recreated yet
		if name != h.Name && !site.Online(f.Named(name)) {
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

// CheckSpace returns the reason why the other hosts cannot take over a host's data, or "".
func CheckSpace(p *api.Placement, f *site.Facts, h *api.Host) string {
	data := f.Data(p)
	copies := f.Config.Ceph.Defaults().Copies
	if data.Replicas == 0 {
		return "the state of Ceph is unknown, as just after a failover; try again, or see roost site status"
	}
	perHost := copies
	if data.FailureDomain == "host" {
		perHost = 1
		if copies == 4 && data.ReplicasPerHost == 2 {
			perHost = 2
		}
	}
	hosts := 0
	replicas := 0
	space := int64(0)
	for _, other := range f.Hosts {
		if n := min(site.OSDsOf(other), perHost); other.ID != h.ID && n > 0 && site.Online(other) &&
			!site.Drains(other) {
			hosts++
			replicas += n
			space += min(other.Data.Capacity/100*fullPercent, int64(n)*data.Stored)
		}
	}
	fit := replicas
	problem := fmt.Sprintf("too few hosts and disks would remain online (hosts with OSDs: %d)", hosts)
	if data.Stored > 0 && int(space/data.Stored) < fit {
		fit = int(space / data.Stored)
		problem = fmt.Sprintf("the other hosts would be over %d %% full", fullPercent)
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
