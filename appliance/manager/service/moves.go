package service

import (
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/manager/service/ceph"
	"roost/appliance/manager/service/site"
	"roost/appliance/spec"
)

// moves returns an operation for each host that has services outside the subnets of their roles.
func moves(p *api.Placement, f *facts) (list []api.Operation) {
	for _, h := range f.Hosts {
		if h.Phase != api.InService || f.Address(h.ID, spec.RoleManagement) == "" {
			continue
		}
		step, blocker := ceph.Move(p, f.Facts, h)
		steps := slices.DeleteFunc([]string{memberMove(f, h), nodeMove(f, h), step},
			func(s string) bool { return s == "" })
		switch {
		case len(steps) == 0:
			continue
		case !site.Online(h):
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
	if in, found := f.Instance(h); found && f.Misplaced(in, spec.RoleManagement) {
		return "store to " + f.Address(h.ID, spec.RoleManagement)
	}
	return ""
}

func nodeMove(f *facts, h *api.Host) string {
	if f.Lags(h, spec.RoleCluster) {
		return "Kubernetes to " + f.Address(h.ID, spec.RoleCluster)
	}
	return ""
}
