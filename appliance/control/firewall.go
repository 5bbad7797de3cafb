package control

import "roost/appliance/manager/config/firewall"

// firewallModule creates the manager of the hosts' firewalls.
func (c *core) firewallModule() module {
	c.firewall = firewall.New(c.store, firewall.ReleasePorts("/"))
	return module{topic: c.firewall.Topic(), run: c.firewall.Run}
}
