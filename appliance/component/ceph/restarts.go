package ceph

import (
	"net/netip"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
)

// Restarts lists the services of Ceph that a change of a host's configuration restarts or stops.
func Restarts(h *api.Host, before, after *spec.Config) []component.Restart {
	var monitor netip.Addr // never changes
	if have := component.ExpectedAddresses(h, before); h.HoldsComponents() && len(have) > 0 {
		monitor = have[0]
	}
	old, next := predict(h, before, monitor), predict(h, after, monitor)
	if component.AddsSiteAddress(before, after) {
		next.Files = append(next.Files, component.File{Path: keyDir + "/" + gatewayCert, Text: "new"})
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

// predict returns the parts of a host's deployment that depend on its configuration.
func predict(h *api.Host, c *spec.Config, monitor netip.Addr) (out component.Deployment) {
	if c.Ceph == nil || !h.HoldsComponents() && len(c.Ceph.On(h.Name)) == 0 {
		return out
	}
	p := plan{spec: c.Ceph.Defaults(), node: h.Name, monitor: monitor, manages: h.HoldsComponents()}
	_ = p.bind(component.ExpectedAddresses(h, c)) // the host reports a missing address
	out.Files = p.files(nil)
	if p.manages {
		out.Units = p.daemons()
	}
	if len(p.spec.On(p.node)) > 0 {
		out.Units = append(out.Units, component.Unit{Name: "ceph-osd@*.service", Reads: []string{settingsFile}})
	}
	return out
}
