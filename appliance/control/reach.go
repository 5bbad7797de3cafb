package control

import (
	"context"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"time"

	"roost/appliance/api"
	"roost/appliance/forward"
	"roost/appliance/spec"
	"roost/appliance/store"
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

// holder is the controller that holds the control planes of the site's components.
type holder struct {
	config  *spec.Config
	address string // where it is reached
	here    bool   // it is this one
}

// routes returns how connections to the site's addresses get to the holder, at the ports that the running release
// declares. Where a component answers there by itself is no route.
func (h *holder) routes(siteAddresses []string, image []images.Component) (list []forward.Route) {
	for _, text := range siteAddresses {
		prefix, err := netip.ParsePrefix(text)
		if err != nil {
			continue // no valid configuration has it
		}
		for _, d := range doors() {
			if !d.wanted(h.config) || h.here && d.answers(prefix.Addr()) {
				continue
			}
			for _, port := range portsOf(d.unit, image) {
				r := forward.Route{
					From: netip.AddrPortFrom(prefix.Addr(), port),
					To:   net.JoinHostPort(h.address, strconv.Itoa(int(port))),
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

// reach has the site's components answer at its floating addresses while this controller is the active one.
type reach struct {
	*forward.Forwarder
	control *Control
	image   []images.Component // of the running release
}

// follow keeps the routes as the site's records want them, until ctx ends.
func (r *reach) follow(ctx context.Context) error {
	r.control.store.Follow(ctx, []string{"siteconfig", "config", "host", "site"}, time.Second, time.Minute,
		func(ctx context.Context) {
			err := r.control.store.View(ctx, func(tx *store.Tx) error {
				r.Configure(r.wanted(tx))
				return nil
			})
			if err != nil && ctx.Err() == nil {
				r.control.config.Log.Warn("cannot see where the site's components are", "error", err)
			}
		})
	return nil
}

func (r *reach) wanted(tx *store.Tx) []forward.Route {
	self := r.control.config.member()
	site, own := store.Sites().Get(tx, "site"), store.Configs().Get(tx, self)
	if site == nil || len(site.Controllers) == 0 || own == nil || len(own.SiteAddresses) == 0 {
		return nil
	}
	hosts := store.Hosts().Scan(tx)
	at := slices.IndexFunc(hosts, (*api.Host).HoldsComponents)
	first, err := url.Parse(site.Controllers[0])
	if at < 0 || err != nil {
		return nil
	}
	h := holder{config: store.Configs().Get(tx, hosts[at].ID), address: first.Hostname(), here: hosts[at].ID == self}
	if h.config == nil {
		return nil
	}
	return h.routes(own.SiteAddresses, r.image)
}
