package control

import "roost/appliance/component/workload"

// addWorkloads creates the inventory of VMs and pods.
func (c *Control) addWorkloads() {
	c.workloads = workload.New(c.store)
	c.topics[workload.Topic] = c.workloads
	c.RunWhileActive(c.workloads.Run)
}
