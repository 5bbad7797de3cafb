package kubernetes

import (
	"context"
	"path/filepath"
	"time"

	"roost/appliance/component"
	"roost/appliance/linux/device"
	"roost/appliance/spec"
)

// alignment is the policy of the kubelet's topology manager on a host with devices for pods. A container's devices and
// exclusive CPUs are on one NUMA node if they can fit on one; the kernel then takes its huge pages from that node.
//
// The topology manager has no state on disk. The memory manager, which would also reserve the pages, is not used: the
// kubelet of a release without it refuses to start with its state, and nothing can remove that after a power cut.
const alignment = "restricted"

// maxAlignedNodes is the number of NUMA nodes above which a kubelet with a topology policy does not start.
const maxAlignedNodes = 8

func (a *Agent) canAlign() bool {
	nodes, _ := filepath.Glob(filepath.Join("/", a.Root, "sys/devices/system/node/node[0-9]*")) // the pattern is valid
	return len(nodes) <= maxAlignedNodes
}

// awaitDevices returns the step that keeps the kubelet from rejecting pods whose devices are not bound yet.
func (r *reconciler) awaitDevices(c *spec.Config) []component.Step {
	if len(c.Devices.For(spec.ForPods)) == 0 {
		return nil
	}
	return []component.Step{{
		Name: "devices", Limit: 5 * time.Minute, Serves: r.runsPods,
		Check: func(context.Context) error {
			_, err := device.Bound(r.Root, c, spec.ForPods)
			return err
		},
	}}
}
