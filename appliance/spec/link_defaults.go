package spec

import (
	"cmp"
	"fmt"
	"slices"
)

// Values of [Shared].NetworkDefaults.
const (
	NetplanDefaults = "netplan"
	LegacyDefaults  = "legacy" // those of release 0.3; a site stores this as an empty value
)

// Metrics of the routes of a lease for which none is set.
const (
	netplanMetric = 100
	legacyMetric  = 1024 // systemd-networkd's default
)

func (s *Shared) validateNetworkDefaults() error {
	if !slices.Contains([]string{"", NetplanDefaults, LegacyDefaults}, s.NetworkDefaults) {
		return fieldError("networkDefaults", "want netplan or legacy, not %q", s.NetworkDefaults)
	}
	return nil
}

// applyNetplanDefaults fills in what netplan's generator writes for omitted fields (src/networkd.c of netplan).
// inSubnet reports whether the site assigns the addresses of the link, or of a VLAN on it.
func (l *Link) applyNetplanDefaults(inSubnet bool) {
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
	if o := &l.DHCP6Overrides; (l.DHCP4 || l.DHCP6) && (l.AcceptRA == nil || *l.AcceptRA) {
		o.RouteMetric = cmp.Or(o.RouteMetric, l.DHCP4Overrides.RouteMetric, netplanMetric)
	}
	if inSubnet || l.Master != "" || l.Kind == KindDummy {
		return
	}
	// A link with routes still loses them with its carrier, so that another uplink takes over.
	if l.Kind != KindEthernet && len(l.Addresses) > 0 && len(l.Routes) == 0 {
		l.IgnoreCarrier = true
	}
	if l.LinkLocal == nil && !l.HasIP() {
		l.LinkLocal = []string{"ipv6"}
	}
	l.Autoconfigures = l.AcceptRA == nil && !l.DHCP4 && !l.DHCP6 && l.HasLinkLocalIPv6()
}

// Deviation is an omitted field of a link that has another meaning with the legacy defaults than in netplan.
type Deviation struct {
	Link, Field     string
	Legacy, Netplan string // the values
	// Risk is how the legacy value may cause an outage; usually empty.
	Risk string
}

// Deviations compares the two sets of defaults for a valid configuration, whichever of them it selects.
func (c *Config) Deviations() (list []Deviation) {
	legacy, netplan := c.links(false), c.links(true)
	for i, was := range legacy {
		is := netplan[i]
		add := func(field string, before, after any, risky bool, risk string) {
			d := Deviation{Link: was.Name, Field: field, Legacy: fmt.Sprint(before), Netplan: fmt.Sprint(after)}
			if risky {
				d.Risk = risk
			}
			if d.Legacy != d.Netplan {
				list = append(list, d)
			}
		}
		add("parameters.stp", was.Bridge.STP, is.Bridge.STP, len(was.Lower) > 1,
			"two ports to one network form a loop")
		if was.Bridge.STP {
			add("parameters.forward-delay", cmp.Or(was.Bridge.ForwardDelay, 15), cmp.Or(is.Bridge.ForwardDelay, 15),
				false, "")
		}
		add("parameters.lacp-rate", cmp.Or(was.Bond.LACPRate, "fast"), cmp.Or(is.Bond.LACPRate, "fast"), false, "")
		add("dhcp4-overrides.route-metric", was.DHCP4Overrides.metric(), is.DHCP4Overrides.metric(),
			legacy.hasBackupUplink(was), "another uplink with a metric above 100 is preferred")
		add("dhcp4-overrides.use-mtu", was.usesLeaseMTU(), is.usesLeaseMTU(), false, "")
		add("dhcp6-overrides.route-metric", was.DHCP6Overrides.metric(), is.DHCP6Overrides.metric(), false, "")
		add("ignore-carrier", was.IgnoreCarrier, is.IgnoreCarrier, false, "")
		add("link-local", was.LinkLocal, is.LinkLocal, false, "")
		add("accept-ra", was.Autoconfigures, is.Autoconfigures, false, "")
	}
	return list
}

func (o DHCPOverrides) metric() uint32 { return cmp.Or(o.RouteMetric, legacyMetric) }

// hasBackupUplink reports whether an IPv4 default route outranks the lease of a link with the legacy metric, but not
// with netplan's.
func (l Links) hasBackupUplink(link *Link) bool {
	between := func(metric uint32) bool { return metric > netplanMetric && metric <= legacyMetric }
	return link.usesLeaseRoutes() && slices.ContainsFunc(l, func(other *Link) bool {
		return other.usesLeaseRoutes() && between(other.DHCP4Overrides.RouteMetric) ||
			slices.ContainsFunc(other.Routes, func(r Route) bool {
				return r.Destination().Bits() == 0 && r.Destination().Addr().Is4() && between(r.Metric)
			})
	})
}

func (s *LinkSettings) usesLeaseRoutes() bool {
	return s.DHCP4 && *cmp.Or(s.DHCP4Overrides.UseRoutes, new(true))
}

func (s *LinkSettings) usesLeaseMTU() bool {
	return s.DHCP4 && *cmp.Or(s.DHCP4Overrides.UseMTU, new(false))
}

// NeedsNetplanSupport reports whether release 0.3 would reject the links of a valid configuration or the networks of
// its VMs, or set them up differently.
func (c *Config) NeedsNetplanSupport() bool {
	return c.NetworkDefaults == NetplanDefaults && len(c.Deviations()) > 0 ||
		slices.ContainsFunc(c.links(false), (*Link).hasNewFields) || c.OpenStack.HasExternalDHCP() ||
		c.Network == nil && slices.ContainsFunc(c.Interfaces, func(i Interface) bool { return i.Bridge != "" })
}

// hasNewFields reports whether a link with the legacy defaults uses anything that release 0.3 does not have.
func (l *Link) hasNewFields() bool {
	o := l.DHCP4Overrides
	o.RouteMetric, o.UseRoutes, o.UseDNS = 0, nil, nil
	return o != DHCPOverrides{} || l.DHCP6Overrides != DHCPOverrides{} || l.NIC != NICSettings{} || l.Auth != nil ||
		l.MAC != "" || l.LinkLocal != nil || l.IgnoreCarrier || l.Kind == KindVeth || l.isLoopback() ||
		!slices.Contains([]string{"", LACP, ActiveBackup}, l.Bond.Mode) || l.Bond.GratuitousARP != 0 ||
		slices.ContainsFunc(l.Routes, func(r Route) bool { return r.MTU != 0 || r.AdvertisedMSS != 0 })
}
