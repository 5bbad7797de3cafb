package service

import (
	"roost/appliance/api"
	"roost/appliance/spec"
)

// stepSubnets moves the instances whose order does not matter: API servers listen on all addresses, and the others have
// not started yet.
func stepSubnets(p *api.Placement, f *facts) (change string) {
	follow := func(list api.Instances, role string) {
		for i := 0; i < len(list) && change == ""; i++ {
			change = f.Move(&list[i], role)
		}
	}
	follow(p.Servers, spec.RoleCluster)
	follow(p.OpenStack, spec.RoleCluster)
	if p.Founder != "" {
		follow(p.Monitors, spec.RoleStorage)
	}
	if !f.RunsCeph(p) {
		follow(p.Managers, spec.RoleManagement)
	}
	return change
}
