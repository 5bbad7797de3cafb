package spec

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Values of [Kubernetes.NodePortAddresses], which are those of kube-proxy.
const (
	AllAddresses   = "all"
	PrimaryAddress = "primary"
)

// maxPool is the size limit of the load balancers' pool. The active controller renews each address twice a second.
const maxPool = 32

const poolRole = "address of a load balancer (kubernetes.loadBalancerPool)"

// Pool returns the addresses for load balancers in order, or nil if there is no valid pool. k may be nil.
func (k *Kubernetes) Pool() (list []netip.Addr) {
	if k == nil {
		return nil
	}
	from, to, _ := strings.Cut(k.LoadBalancerPool, "-")
	address, _ := netip.ParseAddr(strings.Trim(from, " "))
	last, _ := netip.ParseAddr(strings.Trim(to, " "))
	for ; address.Is4() && address.IsGlobalUnicast() && len(list) < maxPool; address = address.Next() {
		list = append(list, address)
		if address == last {
			return list
		}
	}
	return nil
}

// validateExposure checks the settings on the reachability of services, given the cluster's networks.
func (k *Kubernetes) validateExposure(pods, services netip.Prefix) error {
	const field = "kubernetes.loadBalancerPool"
	switch pool := k.Pool(); {
	case !slices.Contains([]string{"", AllAddresses, PrimaryAddress}, k.NodePortAddresses):
		return fieldError("kubernetes.nodePortAddresses", "want all or primary, not %q", k.NodePortAddresses)
	case k.LoadBalancerPool == "":
		return nil
	case pool == nil:
		return fieldError(field, "want FIRST-LAST of at most %d IPv4 addresses, such as 10.77.0.40-10.77.0.49, not %q",
			maxPool, k.LoadBalancerPool)
	case k.Disables(AddonLoadBalancer):
		return fieldError(field, "kubernetes.disable has loadBalancer; remove one of them")
	case slices.ContainsFunc(pool, pods.Contains) || slices.ContainsFunc(pool, services.Contains):
		return fieldError(field, "it overlaps the cluster's network %s or %s; choose unused addresses in a subnet of "+
			"the controllers", pods, services)
	}
	return nil
}

// checkPoolUnused has the checks of [Config.CheckVirtualIPsUnused] that only the load balancers' pool needs.
func (c *Config) checkPoolUnused(site *SiteConfig) error {
	for _, address := range site.Kubernetes.Pool() {
		taken := c.OpenStack.allocates(address)
		for _, text := range site.groupAddresses() {
			if prefix, _ := netip.ParsePrefix(text); prefix.Addr() == address {
				taken = "it is the " + site.RoleOf(text)
			}
		}
		for _, i := range c.Interfaces {
			for _, subnet := range i.Prefixes() {
				if subnet.Contains(address) && !isHostAddress(netip.PrefixFrom(address, subnet.Bits())) {
					taken = "it is the network or broadcast address of " + subnet.Masked().String()
				}
			}
		}
		if taken != "" {
			return fmt.Errorf("cannot use %s as %s: %s; choose an unused address", address, poolRole, taken)
		}
	}
	return nil
}

// allocates describes the physical network in which OpenStack may assign an address, or returns "". o may be nil.
func (o *OpenStack) allocates(address netip.Addr) string {
	if o == nil {
		return ""
	}
	for name, n := range sorted(o.Networks) {
		subnet, _ := netip.ParsePrefix(n.Subnet)
		first, last, err := n.Pool()
		if n.Physical != "" && subnet.Contains(address) && (err != nil || !address.Less(first) && !last.Less(address)) {
			return "it is in the range of OpenStack's network " + name
		}
	}
	return ""
}
