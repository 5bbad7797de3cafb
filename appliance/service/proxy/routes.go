package proxy

import (
	"net"
	"net/netip"
	"slices"
	"strconv"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images"
)

// Site has the inputs of the routes at the site's virtual IPs.
type Site struct {
	Host      string   // ID of this controller
	Addresses []string // the virtual IPs, with prefix lengths
	Placement *api.Placement
	Config    func(host string) *spec.Config // returns nil for an unknown host
	Image     []images.Component             // components of the running release, which declare the ports
	APIServer Check                          // health check of Kubernetes API servers
}

// An endpoint is a unit through which clients reach a component's control plane.
type endpoint struct {
	unit     string // the release declares its ports under this name
	hosts    api.Instances
	enabled  func(*spec.Config) bool // reports whether a host's configuration enables it
	wildcard func(netip.Addr) bool   // reports whether it listens on this virtual IP itself; nil: no
	shares   bool                    // the control plane can listen beside it; see [Route.Standby]
	check    Check
	onDemand bool
}

// endpoints returns all endpoints. Ceph's monitors and OSDs are not included: their clients send the address that they
// intend to reach, and the daemons reject any but their own (messenger v1 and v2).
func (s *Site) endpoints() []endpoint {
	everywhere := func(netip.Addr) bool { return true }
	kubernetes := func(c *spec.Config) bool { return c.Kubernetes != nil }
	return []endpoint{
		// The standby route of an API server is in the host's own proxy, which runs as the same user.
		{unit: "kube-apiserver.service", hosts: s.Placement.Servers, enabled: kubernetes, wildcard: everywhere,
			check: s.APIServer},
		{unit: "ingress.service", hosts: s.Placement.Servers, enabled: kubernetes, wildcard: netip.Addr.Is4,
			shares: true},
		{unit: "openstack-front.service", hosts: s.Placement.OpenStack, wildcard: everywhere,
			enabled: func(c *spec.Config) bool { return c.OpenStack != nil }},
		// A standby manager serves empty metrics, and its index links to those of the active one.
		{unit: "ceph-mgr@.service", hosts: s.Placement.Managers, check: Responds(nil, "/", "href='/metrics'"),
			onDemand: true, enabled: func(c *spec.Config) bool { return c.Ceph != nil }},
		{unit: "ceph-radosgw@.service", hosts: s.Placement.Managers,
			enabled: func(c *spec.Config) bool { return c.Ceph != nil && c.Ceph.Objects }},
	}
}

// Routes returns the routes from the site's virtual IPs to the hosts that run the components' control planes.
func (s *Site) Routes() (list []Route) {
	for _, text := range s.Addresses {
		prefix, err := netip.ParsePrefix(text)
		if err != nil {
			continue // impossible in a validated configuration
		}
		for _, e := range s.endpoints() {
			hosts := s.running(e)
			direct := hosts.Has(s.Host) && e.wildcard != nil && e.wildcard(prefix.Addr())
			if len(hosts) == 0 || direct && (!e.shares || len(hosts) == 1) {
				continue
			}
			for _, port := range portsOf(e.unit, s.Image) {
				from := netip.AddrPortFrom(prefix.Addr(), port)
				if !slices.ContainsFunc(list, func(r Route) bool { return r.From == from }) {
					list = append(list, Route{From: from, To: targets(hosts, s.Host, port), Standby: direct,
						Check: e.check, OnDemand: e.onDemand})
				}
			}
		}
	}
	return list
}

// running returns the instances of an endpoint whose configuration enables it.
func (s *Site) running(e endpoint) api.Instances {
	return slices.DeleteFunc(slices.Clone(e.hosts), func(in api.Instance) bool {
		c := s.Config(in.Host)
		return c == nil || !e.enabled(c)
	})
}

// targets returns the targets for a port of instances, beginning with the one on this host.
func targets(instances api.Instances, self string, port uint16) (list []string) {
	for _, in := range instances {
		target := net.JoinHostPort(in.Address, strconv.Itoa(int(port)))
		if in.Host == self {
			list = slices.Insert(list, 0, target)
		} else {
			list = append(list, target)
		}
	}
	return list
}

// portsOf returns the TCP ports on which a unit of the release serves other hosts.
func portsOf(unit string, image []images.Component) (list []uint16) {
	for _, c := range image {
		for _, p := range c.Ports {
			if p.Unit == unit && p.Protocol == "tcp" && !p.Local {
				list = append(list, uint16(p.Number))
			}
		}
	}
	return list
}
