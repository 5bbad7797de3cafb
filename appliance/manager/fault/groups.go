package fault

import (
	"fmt"
	"slices"

	"roost/appliance/api"
)

// serviceGroup collects the conditions of a service group that should be running.
func (f *collector) serviceGroup(g *api.ServiceGroup) {
	if g.Spec == nil || g.Stopped {
		return
	}
	add := func(kind, text string) *api.Condition {
		return f.add(fromRecords, kind, "site/service/"+g.Name, placeholders{"SERVICE": g.Name}, g.Name+": "+text)
	}
	switch complete := len(g.ActiveHosts()) == len(g.Instances); {
	case g.State == api.Down:
		add("service-group-down", g.Reason)
	case g.State == api.Degraded:
		c := add("service-group-degraded", g.Reason)
		major := slices.ContainsFunc(g.Faults, func(u api.UnitFault) bool { return u.Impact == api.Major })
		if (major || !complete) && c.Severity == api.Minor {
			c.Severity = api.Major
		}
	}
	if g.State != api.Down && len(g.Standby) < g.Spec.Standby {
		add("service-alone", fmt.Sprintf("%d of %d standby hosts are available", len(g.Standby), g.Spec.Standby))
	}
	if i := slices.IndexFunc(g.Failures, func(x api.InstanceFailure) bool { return x.AtStart }); i >= 0 {
		add("service-group-start-failed", "on "+g.Failures[i].HostName+": "+g.Failures[i].Reason)
	}
}
