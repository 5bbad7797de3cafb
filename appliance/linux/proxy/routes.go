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

// endpoint is an endpoint of a component, with the hosts that have its role.
type endpoint struct {
	api.Endpoint
	hosts api.Instances
	check Check
}

func (s *Site) endpoints() (list []endpoint) {
	for _, d := range api.Descriptors() {
		for _, role := range d.Roles {
			for _, declared := range role.Endpoints {
				e := endpoint{Endpoint: declared, hosts: role.Instances(s.Placement)}
				if e.Unit == api.APIServerUnit {
					e.check = s.APIServer
				} else if e.Active != "" {
					e.check = Responds(nil, "/", e.Active)
				}
				list = append(list, e)
			}
		}
	}
	return list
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
			direct := hosts.Has(s.Host) && e.Wildcard != nil && e.Wildcard(prefix.Addr())
			if len(hosts) == 0 || direct && (!e.Shared || len(hosts) == 1) {
				continue
			}
			for _, port := range portsOf(e.Unit, s.Image) {
				from := netip.AddrPortFrom(prefix.Addr(), port)
				if !slices.ContainsFunc(list, func(r Route) bool { return r.From == from }) {
					list = append(list, Route{From: from, To: targets(hosts, s.Host, port), Standby: direct,
						Check: e.check, OnDemand: e.Active != ""})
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
		return c == nil || !e.Enabled(c)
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
			if p.Unit == unit && p.Protocol == "tcp" && !p.Local && c.Name != api.PoolIngress {
				list = append(list, uint16(p.Number))
			}
		}
	}
	return list
}
