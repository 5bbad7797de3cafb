package spec

import "cmp"

// netplanMetric is the metric of the routes of a lease for which none is set.
const netplanMetric = 100

// applyNetplanDefaults fills in what netplan's generator writes for omitted fields (src/networkd.c of netplan). For
// standalone, see [Links.isStandalone].
func (l *Link) applyNetplanDefaults(standalone bool) {
	if b := &l.Bridge; *b != (BridgeParameters{}) {
		b.STP = b.STP || !b.NoSTP
		if b.STP && b.noDelay {
			b.ForwardDelay = cmp.Or(b.ForwardDelay, minForwardDelay)
		}
	}
	if l.Bond.Mode == LACP {
		l.Bond.LACPRate = cmp.Or(l.Bond.LACPRate, "slow")
	}
	if o := &l.DHCP4Overrides; l.DHCP4 {
		o.RouteMetric = cmp.Or(o.RouteMetric, netplanMetric)
		if l.MTU == 0 {
			o.UseMTU = cmp.Or(o.UseMTU, new(true))
		}
	}
	if o := &l.DHCP6Overrides; l.hasAdvertisedMetric() {
		o.RouteMetric = cmp.Or(o.RouteMetric, l.DHCP4Overrides.RouteMetric, netplanMetric)
	}
	if !standalone {
		return
	}
	if l.ignoresCarrierByDefault() {
		l.IgnoreCarrier = cmp.Or(l.IgnoreCarrier, new(true))
	}
	if l.LinkLocal == nil && !l.HasIP() {
		l.LinkLocal = []string{"ipv6"}
	}
	l.Autoconfigures = l.autoconfiguresByDefault()
}

// isStandalone reports whether a link has netplan's defaults for addresses. Those do not apply to a member, to a dummy,
// or where the site assigns the addresses of the link or of a VLAN on it.
func (l Links) isStandalone(link *Link, n *Network) bool {
	for _, s := range n.AllSubnets() {
		if link.Name == s.Link || link == l.carrier(s) {
			return false
		}
	}
	return link.Master == "" && link.Kind != KindDummy
}

// ignoresCarrierByDefault is false for a link with routes. It loses them with its carrier, so that another uplink takes
// over.
func (l *Link) ignoresCarrierByDefault() bool {
	return l.Kind != KindEthernet && len(l.Addresses) > 0 && len(l.Routes) == 0
}

func (s *LinkSettings) autoconfiguresByDefault() bool {
	return s.AcceptRA == nil && !s.DHCP4 && !s.DHCP6 && s.HasLinkLocalIPv6()
}

// hasAdvertisedMetric reports whether netplan sets the metric of the routes from router advertisements.
func (s *LinkSettings) hasAdvertisedMetric() bool {
	return (s.DHCP4 || s.DHCP6) && (s.AcceptRA == nil || *s.AcceptRA)
}

// IgnoresCarrier reports whether the link keeps its addresses and routes without carrier.
func (l *Link) IgnoresCarrier() bool { return l.IgnoreCarrier != nil && *l.IgnoreCarrier }

func (s *LinkSettings) usesLeaseMTU() bool {
	return s.DHCP4 && *cmp.Or(s.DHCP4Overrides.UseMTU, new(false))
}
