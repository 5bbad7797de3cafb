package ceph

import (
	"maps"

	"roost/appliance/component"
)

// clusterFaults adds the conditions of the entire cluster.
func clusterFaults(p plan, c *cluster, f *component.Faults) {
	if p.placement.Ceph.Stage != "" {
		c = withoutUpgradeWarnings(c)
	}
	if held, _ := unrecoverable(p, c); len(held) > 0 || p.spec.SingleCopyWrites && len(c.pinned()) > 0 { // our flags
		c = new(*c)
		c.Health.Checks = maps.Clone(c.Health.Checks)
		delete(c.Health.Checks, "OSD_FLAGS")
	}
	addHealthChecks(c, f, p.spec.Files)
	redundancyFaults(p, c, f)
	recoveryFaults(p, c, f)
	survivorFaults(p, c, f)
	classFaults(p, c, f)
}
