package config

import (
	"fmt"
	"net/netip"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// checkLoadBalancerPool refuses a host's own pool, because any controller may have to hold the addresses that another
// one has assigned. It also refuses a new pool that a controller cannot hold.
func checkLoadBalancerPool(h *api.Host, have, next *spec.Config, site *spec.SiteConfig) error {
	pool := next.Kubernetes.Pool()
	if next.Kubernetes != nil && !slices.Equal(pool, site.Kubernetes.Pool()) {
		return api.Invalid.Errorf("cannot configure host %s: kubernetes.loadBalancerPool belongs to the site; "+
			"change it with roost site config --edit", h.Name)
	}
	if len(pool) == 0 || !h.Personality.RunsControlPlane() || slices.Equal(pool, have.Kubernetes.Pool()) {
		return nil
	}
	holds := func(subnet netip.Prefix) bool { return subnet.Contains(pool[0]) && subnet.Contains(pool[len(pool)-1]) }
	mayHold := func(i spec.Interface) bool { return i.DHCP || slices.ContainsFunc(i.Prefixes(), holds) }
	if interfaces := next.Flat().Interfaces; len(interfaces) > 0 && !slices.ContainsFunc(interfaces, mayHold) {
		return api.Invalid.Errorf("cannot use %s (kubernetes.loadBalancerPool): it is in no subnet of controller %s; "+
			"choose unused addresses in a subnet that all controllers have", next.Kubernetes.LoadBalancerPool, h.Name)
	}
	return nil
}

// loadBalancerWarnings reports that a change takes addresses from the pool.
func loadBalancerWarnings(have, next *spec.SiteConfig) []string {
	before := have.Kubernetes.Pool()
	after := next.Kubernetes.Pool()
	switch {
	case slices.ContainsFunc(before, func(a netip.Addr) bool { return !slices.Contains(after, a) }):
		return []string{fmt.Sprintf("Addresses of %s leave the pool: their services and ingresses get others, if any "+
			"are free, and clients lose their connections.", have.Kubernetes.LoadBalancerPool)}
	case len(before) > 0 && before[0] != after[0]:
		return []string{fmt.Sprintf("An ingress controller at %s, the first address of the pool, moves to %s.",
			before[0], after[0])}
	}
	return nil
}
