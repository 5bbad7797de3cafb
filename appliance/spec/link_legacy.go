package spec

import (
	"cmp"
	"slices"
)

// Sites that were created before release 0.4 gave some omitted fields of network another meaning than netplan does.
// Their stored configurations have no value in [Shared].NetworkDefaults. Release 0.4 reads that as the legacy meanings,
// so a stored configuration with netplan's meanings keeps the marker.

// Values of [Shared].NetworkDefaults.
const (
	NetplanDefaults = "netplan" // frozen: stored
	LegacyDefaults  = "legacy"  // value in files and requests; a site stores it as an empty value
)

// NetworkdMetric is the metric that systemd-networkd gives the routes of a lease by default.
const NetworkdMetric = 1024

func (s *Shared) validateNetworkDefaults() error {
	if !slices.Contains([]string{"", NetplanDefaults, LegacyDefaults}, s.NetworkDefaults) {
		return fieldError("networkDefaults", "unknown value %q; remove the field", s.NetworkDefaults)
	}
	return nil
}

// HasLegacyNetwork reports whether the omitted fields of a stored configuration's network have the legacy meanings.
func (s *Shared) HasLegacyNetwork() bool {
	return s.NetworkDefaults == "" || s.NetworkDefaults == LegacyDefaults
}

// WithNetplanDefaults returns a stored configuration with netplan's defaults and the same links: the legacy meanings of
// omitted fields become explicit values. It returns c if that has netplan's defaults.
func (c *Config) WithNetplanDefaults() *Config {
	if !c.HasLegacyNetwork() {
		return c
	}
	out := *c
	out.Network = c.Network.withLegacyValues()
	out.NetworkDefaults = NetplanDefaults
	return &out
}

// WithNetplanDefaults is [Config.WithNetplanDefaults] for a site.
func (s *SiteConfig) WithNetplanDefaults() *SiteConfig {
	if !s.HasLegacyNetwork() {
		return s
	}
	out := *s
	out.Shared = s.Host().WithNetplanDefaults().Shared
	return &out
}

// withLegacyValues returns a copy of the section with a value in each field that [Link.applyNetplanDefaults] would
// change. The section may be nil or invalid.
func (n *Network) withLegacyValues() *Network {
	if n == nil {
		return nil
	}
	links := n.defined()
	out := n.mapLinks(func(field string, s *LinkSettings) {
		link := links[slices.IndexFunc(links, func(l *Link) bool { return l.Field == field })]
		s.writeLegacyLeases()
		if links.isStandalone(link, n) {
			s.writeLegacyAddressing(link)
		}
	})
	for name, b := range out.Bonds {
		if b.Parameters.Mode == LACP {
			b.Parameters.LACPRate = cmp.Or(b.Parameters.LACPRate, "fast")
			out.Bonds[name] = b
		}
	}
	for name, b := range out.Bridges {
		b.Parameters.writeLegacyValues()
		out.Bridges[name] = b
	}
	return out
}

// WithoutIdleFields returns the section of a site without the zero values that change none of its links. Older stored
// configurations lack them, even if they were written. The section may be nil.
func (n *Network) WithoutIdleFields() *Network {
	out := n.mapLinks(func(_ string, s *LinkSettings) {
		if s.IgnoreCarrier != nil && !*s.IgnoreCarrier { // a site's links have no addresses
			s.IgnoreCarrier = nil
		}
	})
	for name, b := range cmp.Or(out, &Network{}).Bridges {
		if b.Parameters.NoSTP && b.Parameters.ForwardDelay == 0 {
			b.Parameters = BridgeParameters{}
			out.Bridges[name] = b
		}
	}
	return out
}

// writeLegacyValues keeps STP off unless it was enabled, and the kernel's delay in place of a zero.
func (p *BridgeParameters) writeLegacyValues() {
	switch {
	case p.STP:
		p.noDelay = false
	case *p != BridgeParameters{}:
		p.NoSTP = true
		p.empty = false
	}
}

// writeLegacyLeases keeps systemd-networkd's defaults for leases and router advertisements.
func (s *LinkSettings) writeLegacyLeases() {
	v4 := &s.DHCP4Overrides
	v6 := &s.DHCP6Overrides
	if s.DHCP4 {
		v4.RouteMetric = cmp.Or(v4.RouteMetric, NetworkdMetric)
	}
	if s.DHCP4 && s.MTU == 0 {
		v4.UseMTU = cmp.Or(v4.UseMTU, new(false))
	}
	if s.hasAdvertisedMetric() && v4.RouteMetric != NetworkdMetric { // otherwise it is inherited
		v6.RouteMetric = cmp.Or(v6.RouteMetric, NetworkdMetric)
	}
}

// writeLegacyAddressing keeps a standalone link without addresses that it did not ask for, and without any while it has
// no carrier.
func (s *LinkSettings) writeLegacyAddressing(link *Link) {
	if link.ignoresCarrierByDefault() {
		s.IgnoreCarrier = cmp.Or(s.IgnoreCarrier, new(false))
	}
	if s.LinkLocal == nil && !link.HasIP() {
		s.LinkLocal = []string{}
	}
	if link.autoconfiguresByDefault() {
		s.AcceptRA = new(false)
	}
}
