package pxe

import (
	"net/netip"
	"testing"

	"roost/pxe/dhcp"
)

func TestPresence(t *testing.T) {
	server := []Foreign{{Offered: netip.MustParseAddr("10.77.2.1")}}
	proxy := []Foreign{{Server: netip.MustParseAddr("10.77.0.3")}}
	var p presence
	for n, step := range []struct {
		found []Foreign
		want  dhcp.Authority
	}{
		{nil, dhcp.Authoritative}, {proxy, dhcp.Authoritative},
		{server, dhcp.Shared}, {nil, dhcp.Shared}, {nil, dhcp.Shared},
		{server, dhcp.Shared}, {nil, dhcp.Shared}, {nil, dhcp.Shared}, {nil, dhcp.Authoritative},
	} {
		if got := p.observe(step.found); got != step.want {
			t.Errorf("probe %d: authority %d, want %d", n, got, step.want)
		}
	}
}
