package ceph

import (
	"net/netip"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph/monitor"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/units"
	"roost/appliance/spec"
)

// Restarts lists the services of Ceph that a change of a host's configuration restarts or stops.
func Restarts(h *api.Host, placement *api.Placement, before, after *spec.Config) []component.Restart {
	var own netip.Addr // address in the placement; only a management subnet changes it
	if have := component.ExpectedAddresses(h, before); len(have) > 0 {
		own = have[0]
	}
	old := predict(h, placement, before, own)
	next := predict(h, placement, after, own)
	osds := component.Unit{Name: "ceph-osd@*.service", Reads: []string{units.SettingsFile}}
	if before.Ceph != nil && len(before.Ceph.On(h.Name)) > 0 {
		old.Units = append(old.Units, osds)
		// Beside other daemons, an OSD keeps running without its entry.
		if len(next.Units) > 0 || after.Ceph != nil && len(after.Ceph.On(h.Name)) > 0 {
			next.Units = append(next.Units, osds)
		}
	}
	if component.AddsSiteAddress(before, after) {
		next.Files = append(next.Files, component.File{Path: units.KeyDir + "/" + gatewayCert, Text: "new"})
	}
	return component.Restarts(name, old, next, func(unit string) string {
		daemon, _, _ := strings.Cut(unit, "@")
		return map[string]string{
			"ceph-mon":     "new connections to Ceph",
			"ceph-mgr":     "the metrics of Ceph",
			"ceph-osd":     "access to data without enough copies on other disks",
			"ceph-mds":     "the shared file system",
			"ceph-radosgw": "the S3 gateway",
		}[daemon]
	})
}

// predict returns the parts of a host's deployment that depend on its configuration, without its OSDs.
func predict(h *api.Host, placement *api.Placement, c *spec.Config, own netip.Addr) (out component.Deployment) {
	if c.Ceph == nil {
		return out
	}
	p := plan.Plan{Spec: c.Ceph.Defaults(), Node: h.Name, Placement: &api.Placement{}}
	p.Manages = placement.Managers.Has(h.ID)
	p.HasMonitor = placement.Monitors.Has(h.ID)
	if address, found := c.RoleAddress(spec.RoleManagement); found {
		own = address
	}
	p.Own = own
	if !p.Manages && !p.HasMonitor {
		p.Own = netip.Addr{}
	}
	p.Storage, _ = c.RoleAddress(spec.RoleStorage)
	_ = p.Bind(component.ExpectedAddresses(h, c)) // the host reports a missing address
	out.Files = plannedFiles(p, nil)
	out.Units = managerUnits(p)
	if p.HasMonitor {
		out.Units = append([]component.Unit{monitor.Unit(p)}, out.Units...)
	}
	return out
}
