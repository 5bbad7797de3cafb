package loadbalancer

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"roost/appliance/component/kubernetes/kube"
)

// Each service gets one address of kubernetes.loadBalancerPool, with all of its ports. The services' status is the only
// record of that. The active controller holds every address of the pool, assigned or not, so a failover needs neither
// the API nor an election of its own.
//
// Rejected: holding an address on a node with the service's pods, which would need a second kind of lease.

// poolCondition is true if a service has an address from the pool. It identifies the address as Roost's even after it
// has left the pool.
const poolCondition = "roost.local/PoolAddress"

func (a balancerAddresses) inPool(text string) bool {
	address, _ := netip.ParseAddr(text)
	return slices.Contains(a.pool, address)
}

// usesPool reports whether a service is to have an address from the pool. One that has the nodes' addresses keeps them
// until it asks for another, so that a new pool interrupts nothing.
func (a balancerAddresses) usesPool(s *Service) bool {
	return a.pool != nil && (!a.assigned(s) || a.inPool(s.Spec.Address) || s.condition().Type == poolCondition)
}

// allocate assigns the pool to services, which are in order of precedence. A service keeps its address, or else gets
// the one that it asks for, or else the lowest free one. owners has the addresses that are taken already.
func (a balancerAddresses) allocate(
	services []Service, owners map[string]string, endpoints map[string][]string,
) []assignment {
	if a.ingress != "" {
		owners[a.ingress] = "the ingress controller"
	}
	for _, n := range a.nodes { // a foreign DHCP server may have leased it one, whose ports a service would take
		owners[n.address] = "node " + n.name
	}
	out := make([]assignment, len(services))
	var all []string
	for _, address := range a.pool {
		all = append(all, address.String())
	}
	for _, candidates := range []func(*Service) []string{
		(*Service).Addresses,
		func(s *Service) []string { return []string{s.Spec.Address} },
		func(*Service) []string { return all },
	} {
		for i, s := range services {
			for _, address := range candidates(&s) {
				free := a.inPool(address) && owners[address] == ""
				if free && out[i].addresses == nil && cmp.Or(s.Spec.Address, address) == address {
					out[i].addresses = []string{address}
					owners[address] = "service " + s.key()
				}
			}
		}
	}
	for i, s := range services {
		out[i].service = s
		out[i].condition = a.explain(&s, out[i].addresses != nil, owners, endpoints[s.key()])
	}
	return out
}

// explain returns the condition of a service that uses the pool. endpoints lists the nodes with its ready pods.
func (a balancerAddresses) explain(
	s *Service, assigned bool, owners map[string]string, endpoints []string,
) kube.Condition {
	pool := fmt.Sprintf("%s-%s", a.pool[0], a.pool[len(a.pool)-1])
	asked := s.Spec.Address
	switch {
	case assigned && s.Spec.Traffic == "Local" && len(endpoints) > 0 && !slices.Contains(endpoints, a.holder):
		return kube.Condition{Type: poolCondition, Status: "True", Reason: "NoLocalPod",
			Message: "externalTrafficPolicy is Local, and the active " +
				"controller has none of its pods; run one on each controller, or set the policy to Cluster"}
	case assigned:
		return kube.Condition{Type: poolCondition, Status: "True", Reason: "Assigned", Message: ""}
	case asked == "":
		return kube.Condition{Type: poolCondition, Status: "False", Reason: "PoolExhausted",
			Message: "the pool " + pool + " is exhausted; enlarge kubernetes.loadBalancerPool, or delete a service"}
	case a.inPool(asked):
		return kube.Condition{Type: poolCondition, Status: "False", Reason: "AddressInUse",
			Message: "address " + asked + " belongs to " + owners[asked] + "; change or remove loadBalancerIP"}
	}
	return kube.Condition{Type: poolCondition, Status: "False", Reason: "AddressNotInPool",
		Message: "address " + asked + " is not in the pool " + pool + "; change or remove loadBalancerIP"}
}
