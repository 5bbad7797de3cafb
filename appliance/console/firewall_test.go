package console

import (
	"testing"

	"roost/appliance/api"
)

func exampleFirewall() *api.FirewallStatus {
	return &api.FirewallStatus{
		Mode: "audit", Denied: 12, Sources: map[string][]string{"hosts": {"10.77.0.2", "10.77.0.128"}},
		Rules: []api.FirewallEntry{
			{Action: "restrict", Match: "7444/tcp", From: []string{"hosts"}, Origin: "roost-control.service"},
		},
		Denials: []api.FirewallDenial{{Source: "192.0.2.7", Protocol: "tcp", Port: 9100, Packets: 12}},
	}
}

func TestFirewall(t *testing.T) {
	const path = "/hosts/worker-0/firewall"
	h := broken()
	contains(t, ask(h, path).Body.String(), "only the rules for VMs drop", "7444/tcp", "10.77.0.128",
		"192.0.2.7", "9100/tcp")
	h.answers["GET /v1"+path] = api.Conflict.Errorf("the host is offline")
	contains(t, ask(h, path).Body.String(), "The host is offline.")
}
