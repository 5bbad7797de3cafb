package vm

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/store"
)

// siteLeases returns the leases of the site's boot server by MAC address.
func (m *Manager) siteLeases(ctx context.Context) (leases map[string][]api.VMLease, err error) {
	if m.config.Leases == nil {
		return nil, nil
	}
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		leases = m.config.Leases(tx)
		return nil
	})
	return leases, err
}

// dhcpSubnets returns the IDs of the subnets in which neutron serves DHCP, if any of the ports has a subnet.
func (c *client) dhcpSubnets(ctx context.Context, ports []*port) (map[string]bool, error) {
	if !slices.ContainsFunc(ports, func(p *port) bool { return len(p.Addresses) > 0 }) {
		return nil, nil
	}
	var page struct {
		Subnets []struct {
			ID   string
			DHCP bool   `json:"enable_dhcp"`
			Mode string `json:"ipv6_address_mode"`
		}
	}
	query := url.Values{"fields": {"id", "enable_dhcp", "ipv6_address_mode"}}
	err := c.get(ctx, neutron, "subnets?"+query.Encode(), &page)
	found := map[string]bool{}
	for _, s := range page.Subnets {
		found[s.ID] = s.DHCP && s.Mode != "slaac" && s.Mode != "dhcpv6-stateless"
	}
	return found, err
}

// leases returns those of neutron, or for a port without addresses those of the site's boot server.
func (p *port) leases(dhcpSubnets map[string]bool, ofSite map[string][]api.VMLease) []api.VMLease {
	if len(p.Addresses) == 0 {
		return ofSite[strings.ToLower(p.MAC)]
	}
	var ipv4, ipv6 []api.VMLease
	for _, a := range p.Addresses {
		lease := api.VMLease{Address: a.Address, Server: api.LeaseOfNeutron}
		switch {
		case !dhcpSubnets[a.Subnet]:
		case strings.Contains(a.Address, ":"):
			ipv6 = append(ipv6, lease)
		default:
			ipv4 = append(ipv4, lease)
		}
	}
	return append(ipv4, ipv6...)
}
