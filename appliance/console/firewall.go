package console

import "roost/appliance/api"

// Firewall returns the firewall of the page's host. It has only an error if the host cannot be queried.
func (p *page) Firewall() (*api.FirewallStatus, error) {
	status, err := get[api.FirewallStatus](p, p.pathFor("/v1/hosts/%s/firewall", "host"))
	if api.Conflict.In(err) {
		return &api.FirewallStatus{Error: err.Error()}, nil
	}
	return status, err
}
