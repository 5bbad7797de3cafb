package control

import "roost/appliance/manager/config/firewall"

// addFirewall creates the manager of the hosts' firewalls.
func (c *Control) addFirewall() {
	c.firewall = firewall.New(c.store, firewall.ReleasePorts("/"))
	c.topics[firewall.Topic] = c.firewall
	c.RunWhileActive(c.firewall.Run)
}
