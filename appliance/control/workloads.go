package control

import (
	"roost/appliance/component/workload"
	"roost/appliance/server"
)

// workloadModule creates the inventory of VMs and pods.
func (c *core) workloadModule() module {
	c.workloads = workload.New(c.store)
	return module{routes: server.WorkloadRoutes(c.workloads), topic: c.workloads.Topic(), run: c.workloads.Run}
}
