package proxy

import (
	"net"
	"net/netip"
	"slices"
	"strconv"

	"roost/appliance/spec"
	"roost/images"
)

// An endpoint is a unit through which clients reach a component's control plane. It runs on the controller that hosts
// the components.
type endpoint struct {
	unit      string                     // the release declares its ports under this name
	enabled   func(*spec.Config) bool    // reports whether that controller's configuration enables it
	listensOn func(site netip.Addr) bool // reports whether it listens on this virtual IP itself
}

// endpoints returns all endpoints. Ceph's monitors and OSDs are not included: their clients send the address that they
// intend to reach, and the daemons reject any but their own (messenger v1 and v2).
func endpoints() []endpoint {
	everywhere := func(netip.Addr) bool { return true }
	ownAddressOnly := func(netip.Addr) bool { return false }
	kubernetes := func(c *spec.Config) bool { return c.Kubernetes != nil }
	return []endpoint{
		{"kube-apiserver.service", kubernetes, everywhere},
		{"ingress.service", kubernetes, netip.Addr.Is4},
		{"openstack-front.service", func(c *spec.Config) bool { return c.OpenStack != nil }, everywhere},
		{"ceph-mgr@.service", func(c *spec.Config) bool { return c.Ceph != nil }, ownAddressOnly},
		{"ceph-radosgw@.service", func(c *spec.Config) bool { return c.Ceph != nil && c.Ceph.Objects }, ownAddressOnly},
	}
}

// Backend is the controller that runs the control planes of the site's components.
type Backend struct {
	Config  *spec.Config
	Address string // its own address or DNS name
	Local   bool   // it is this controller
}

// Routes returns the routes from the site's virtual IPs to the backend, for the ports that the running release
// declares. No route is needed where a local component listens on the virtual IP itself.
func (b *Backend) Routes(siteAddresses []string, image []images.Component) (list []Route) {
	for _, text := range siteAddresses {
		prefix, err := netip.ParsePrefix(text)
		if err != nil {
			continue // impossible in a validated configuration
		}
		for _, e := range endpoints() {
			if !e.enabled(b.Config) || b.Local && e.listensOn(prefix.Addr()) {
				continue
			}
			for _, port := range portsOf(e.unit, image) {
				r := Route{
					From: netip.AddrPortFrom(prefix.Addr(), port),
					To:   net.JoinHostPort(b.Address, strconv.Itoa(int(port))),
				}
				if !slices.Contains(list, r) {
					list = append(list, r)
				}
			}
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
