package server

import (
	"net"
	"net/http"

	"roost/appliance/spec"
	"roost/appliance/store"
)

func (s *Server) firewallRoute() route {
	return on(http.MethodGet, "/v1/hosts/{host}/firewall", reader, "showHostFirewall",
		show("host", s.config.Firewall.Show)).activeOnly()
}

// remoteSource returns the caller's address, or "" if this host calls itself, as it may from a virtual IP.
func (c *call) remoteSource() string {
	local, _ := c.request.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if local != nil && local.IP.String() == c.by.Source {
		return ""
	}
	return c.by.Source
}

// collectFirewalls adds the metrics of the hosts' firewalls.
func (s *Server) collectFirewalls(g gauges, tx *store.Tx) {
	if s.config.Firewall == nil {
		return
	}
	for id, status := range s.config.Firewall.Summaries() {
		if h := store.Hosts().Peek(tx, id); h != nil {
			g.add("roost_firewall_denied_packets", float64(status.Denied), h.Name)
			g.add("roost_firewall_enforced", boolValue(status.Mode == spec.FirewallEnforce), h.Name)
		}
	}
}
