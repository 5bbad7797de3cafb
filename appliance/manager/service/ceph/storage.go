package ceph

import (
	"slices"

	"roost/appliance/api"
	"roost/appliance/manager/service/site"
	"roost/appliance/spec"
)

// Ceph follows the subnets one host at a time, which is no more than a restart of that host to the cluster. Its entry
// in Storage changes first. That makes its monitor leave; the other daemons restart when it has left, and it then joins
// again. The only monitor of a site cannot do so. It moves in place, together with all daemons.

// stepStorage moves the daemons of Ceph to the addresses of their roles.
func stepStorage(p *api.Placement, f *site.Facts) string {
	if change := listStorage(p, f); change != "" || p.Rebuild != nil || !f.RunsCeph(p) {
		return change
	}
	if movesOnlyMonitor(p, f) {
		return moveOnlyMonitor(p, f)
	}
	for i := range p.Storage {
		own := &p.Storage[i]
		in := own
		role := spec.RoleStorage
		if !f.Misplaced(*in, role) && !monitorLags(p, own) {
			in = p.Managers.On(own.Host)
			role = spec.RoleManagement
		}
		if in == nil || !f.Misplaced(*in, role) {
			continue
		}
		if slices.Contains(f.Host(in.Host).Addresses, in.Address) && storageWait(p, f, own) != "" {
			continue
		}
		if change := f.Move(in, role); change != "" {
			own.Since = f.Now
			return change
		}
	}
	return ""
}

// listStorage keeps an entry for each host with daemons of Ceph on a site with subnets.
func listStorage(p *api.Placement, f *site.Facts) string {
	due := func(h *api.Host) bool {
		if h == nil || !f.RunsCeph(p) || f.Address(h.ID, spec.RoleStorage) == "" || f.Configs[h.ID].Ceph == nil {
			return false
		}
		return p.Monitors.Has(h.ID) || p.Managers.Has(h.ID) || h.StoresData() ||
			p.Storage.Has(h.ID) && len(f.Configs[h.ID].Ceph.On(h.Name)) > 0 // it may be booting
	}
	for i, in := range p.Storage {
		if !due(f.Host(in.Host)) {
			p.Storage = slices.Delete(p.Storage, i, i+1)
			return "Ceph has no storage address on " + in.Name + " any more"
		}
	}
	for _, h := range f.Hosts {
		address := f.Address(h.ID, spec.RoleStorage)
		if !due(h) || p.Storage.Has(h.ID) || !h.Holds(address) {
			continue
		}
		if monitor := p.Monitors.On(h.ID); monitor != nil {
			address = monitor.Address
		}
		p.Storage = append(p.Storage,
			api.Instance{Host: h.ID, Name: h.Name, Address: address, State: api.Joined, Since: f.Now})
		return h.Name + " uses the storage address " + address
	}
	return ""
}

// monitorLags reports whether a host's monitor is still at its former address.
func monitorLags(p *api.Placement, own *api.Instance) bool {
	monitor := p.Monitors.On(own.Host)
	return monitor != nil && monitor.Address != own.Address
}

// arrived reports whether all daemons of a host run at the addresses of the placement.
func arrived(p *api.Placement, f *site.Facts, own *api.Instance) bool {
	h := f.Host(own.Host)
	monitor := p.Monitors.On(own.Host)
	manager := p.Managers.On(own.Host)
	return site.Online(h) && h.Bound[spec.RoleStorage] == own.Address && !monitorLags(p, own) &&
		(monitor == nil || monitor.State == api.Joined && h.Monitor != nil && h.Monitor.InQuorum) &&
		(manager == nil || h.Bound[spec.RoleManagement] == manager.Address)
}

// storageWait returns what the daemons of a host must wait for before they restart, or "".
func storageWait(p *api.Placement, f *site.Facts, own *api.Instance) string {
	for _, other := range p.Storage {
		if other.Host != own.Host && !arrived(p, f, &other) {
			return "Ceph on " + other.Name
		}
	}
	switch data := f.Data(p); {
	case len(p.Monitors) == 2 && p.Monitors.Has(own.Host):
		return "the third Ceph monitor"
	case !arrived(p, f, own): // it has the turn, and may continue or return
	case data.Degraded || data.Inactive:
		return "Ceph to restore all copies"
	case f.Host(own.Host).TurnBlocker(f.Hosts) != "":
		return "another host with Ceph to start"
	}
	return ""
}

func movesOnlyMonitor(p *api.Placement, f *site.Facts) bool {
	return len(p.Monitors) == 1 && f.Misplaced(p.Monitors[0], spec.RoleStorage)
}

func moveOnlyMonitor(p *api.Placement, f *site.Facts) (change string) {
	if onlyMonitorBlocker(f) == "" {
		change = f.Move(&p.Monitors[0], spec.RoleStorage)
	}
	for i := range p.Storage {
		if change != "" && f.Move(&p.Storage[i], spec.RoleStorage) != "" {
			p.Storage[i].Since = f.Now
		}
	}
	return change
}

// onlyMonitorBlocker returns why the only monitor must not move, or "". Programs that keep running never find it again.
func onlyMonitorBlocker(f *site.Facts) string {
	if f.Config.Ceph.Network != "" {
		return "the daemons in ceph.network would lose the only monitor; remove that setting with roost site config"
	}
	for _, h := range f.Hosts {
		mounts := slices.ContainsFunc(h.Components, func(c api.Component) bool { return c.Name != "ceph" })
		if mounts && h.Administrative != api.Locked {
			return "attached volumes would lose the only monitor; stop their workloads with roost host lock " + h.Name
		}
	}
	return ""
}

// Move returns the step of a host whose daemons are outside the subnets of their roles, and its blocker; or "".
func Move(p *api.Placement, f *site.Facts, h *api.Host) (step, blocker string) {
	own := p.Storage.On(h.ID)
	manager := p.Managers.On(h.ID)
	switch {
	case own == nil || !f.RunsCeph(p):
		return "", ""
	case f.Misplaced(*own, spec.RoleStorage) || monitorLags(p, own) || f.Lags(h, spec.RoleStorage):
		step = "Ceph to " + f.Address(h.ID, spec.RoleStorage)
	case manager != nil && f.Misplaced(*manager, spec.RoleManagement) || f.Lags(h, spec.RoleManagement):
		step = "Ceph manager to " + f.Address(h.ID, spec.RoleManagement)
	case len(p.Monitors) == 2 && !p.Monitors.Has(h.ID) && manager != nil && f.Now.Sub(own.Since) < site.StepTimeout:
		step = "Ceph monitor to " + own.Address
	default:
		return "", ""
	}
	switch wait := storageWait(p, f, own); {
	case movesOnlyMonitor(p, f):
		return step, onlyMonitorBlocker(f)
	case wait != "":
		return step + " (waiting for " + wait + ")", ""
	case !f.Misplaced(*own, spec.RoleStorage) && !arrived(p, f, own):
		return step, f.Overdue(own.Since, "roost host health "+h.Name)
	}
	return step, ""
}
