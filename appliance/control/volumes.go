package control

import "roost/appliance/component/volume/repair"

// addRepairs creates the manager of the repairs of volumes.
func (c *Control) addRepairs() {
	c.repairs = repair.New(c.store)
	c.topics[repair.Topic] = c.repairs
	c.RunWhileActive(c.repairs.Run)
}
