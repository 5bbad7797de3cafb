package service

import (
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// moves returns an operation for each host that has services outside the subnets of their roles.
func moves(p *api.Placement, f *facts) (list []api.Operation) {
	for _, h := range f.hosts {
		if h.Phase != api.InService || f.address(h.ID, spec.RoleManagement) == "" {
			continue
		}
		step, blocker := cephMove(p, f, h)
		steps := slices.DeleteFunc([]string{memberMove(f, h), nodeMove(f, h), step},
			func(s string) bool { return s == "" })
		switch {
		case len(steps) == 0:
			continue
		case !online(h):
			blocker = "it is offline; power it on, or remove it with roost host forget " + h.Name
		case h.ConfigError != "":
			blocker = h.ConfigError
		}
		list = append(list,
			api.Operation{Kind: "move", Subject: h.Name, Step: strings.Join(steps, ", "), Blocker: blocker})
	}
	return list
}

func memberMove(f *facts, h *api.Host) string {
	if in, found := f.instance(h); found && f.misplaced(in, spec.RoleManagement) {
		return "store to " + f.address(h.ID, spec.RoleManagement)
	}
	return ""
}

func nodeMove(f *facts, h *api.Host) string {
	if f.lags(h, spec.RoleCluster) {
		return "Kubernetes to " + f.address(h.ID, spec.RoleCluster)
	}
	return ""
}

// lags reports whether a host runs a component outside the subnet of its role.
func (f *facts) lags(h *api.Host, role string) bool {
	return f.misplaced(api.Instance{Host: h.ID, Address: h.Bound[role]}, role)
}

func cephMove(p *api.Placement, f *facts, h *api.Host) (step, blocker string) {
	own, manager := p.Storage.On(h.ID), p.Managers.On(h.ID)
	switch {
	case own == nil || !f.runsCeph(p):
		return "", ""
	case f.misplaced(*own, spec.RoleStorage) || monitorLags(p, own) || f.lags(h, spec.RoleStorage):
		step = "Ceph to " + f.address(h.ID, spec.RoleStorage)
	case manager != nil && f.misplaced(*manager, spec.RoleManagement) || f.lags(h, spec.RoleManagement):
		step = "Ceph manager to " + f.address(h.ID, spec.RoleManagement)
	case len(p.Monitors) == 2 && !p.Monitors.Has(h.ID) && manager != nil && f.now.Sub(own.Since) < stepTimeout:
		step = "Ceph monitor to " + own.Address
	default:
		return "", ""
	}
	switch wait := storageWait(p, f, own); {
	case movesOnlyMonitor(p, f):
		return step, onlyMonitorBlocker(f)
	case wait != "":
		return step + " (waiting for " + wait + ")", ""
	case !f.misplaced(*own, spec.RoleStorage) && !arrived(p, f, own):
		return step, f.overdue(own.Since, "roost host health "+h.Name)
	}
	return step, ""
}
