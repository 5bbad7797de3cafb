package proxy

import (
	"net"
	"net/netip"
	"slices"
	"strconv"

	"roost/appliance/spec"
	"roost/images"
)

// A door is a unit by which people and programs reach the control plane of a component. It runs on the controller that
// holds the components.
type door struct {
	unit    string                     // as the release declares it with its ports
	wanted  func(*spec.Config) bool    // by the configuration of that controller
	answers func(site netip.Addr) bool // by itself, when that controller has this address of the site
}

// doors returns all doors. Ceph's monitors and OSDs are not among them: their clients name the address that they mean
// to reach, and they refuse any other than their own (messenger v1 and v2).
func doors() []door {
	everywhere := func(netip.Addr) bool { return true }
	atItsOwn := func(netip.Addr) bool { return false }
	kubernetes := func(c *spec.Config) bool { return c.Kubernetes != nil }
	return []door{
		{"kube-apiserver.service", kubernetes, everywhere},
		{"ingress.service", kubernetes, netip.Addr.Is4},
		{"openstack-front.service", func(c *spec.Config) bool { return c.OpenStack != nil }, everywhere},
		{"ceph-mgr@.service", func(c *spec.Config) bool { return c.Ceph != nil }, atItsOwn},
		{"ceph-radosgw@.service", func(c *spec.Config) bool { return c.Ceph != nil && c.Ceph.Objects }, atItsOwn},
	}
}

// Backend is the controller that holds the control planes of the site's components.
type Backend struct {
	Config  *spec.Config
	Address string // where it is reached
	Local   bool   // it is this one
}

// routes returns how connections to the site's addresses get to the Backend, at the ports that the running release
// declares. Where a component answers there by itself is no route.
func (b *Backend) Routes(siteAddresses []string, image []images.Component) (list []Route) {
	for _, text := range siteAddresses {
		prefix, err := netip.ParsePrefix(text)
		if err != nil {
			continue // no valid configuration has it
		}
		for _, d := range doors() {
			if !d.wanted(b.Config) || b.Local && d.answers(prefix.Addr()) {
				continue
			}
			for _, port := range portsOf(d.unit, image) {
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

// portsOf returns the TCP ports at which a unit of the release serves others.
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
