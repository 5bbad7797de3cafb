package firewall

import (
	"net/netip"
	"slices"

	"roost/appliance/spec"
	"roost/images"
)

// Opening returns a network from which a host admits more traffic after a change of its configuration and of the
// site's members. The result is invalid if there is none. Both configurations have the same section firewall.
func Opening(have, next *spec.Config, before, after Members) netip.Prefix {
	if have.Firewall.EffectiveMode() != spec.FirewallEnforce {
		return netip.Prefix{} // it admits everything already
	}
	was := policy{config: have, ports: portOfEachKind(), members: before}
	is := policy{config: next, ports: portOfEachKind(), members: after}
	earlier := was.rules()
	for _, r := range is.rules() {
		var sources []netip.Prefix
		i := slices.IndexFunc(earlier, r.corresponds)
		if i >= 0 {
			sources = was.resolve(earlier[i].from...)
		}
		gained := firstOutside(is.resolve(r.from...), sources)
		if r.action == deny {
			gained = firstOutside(sources, is.resolve(r.from...))
		}
		if gained.IsValid() {
			return gained
		}
	}
	return netip.Prefix{}
}

// portOfEachKind stands for the ports of any release that the host may run, now or later.
func portOfEachKind() []images.Port {
	list := []images.Port{{Unit: "kubelet.service", Local: true}}
	for i, from := range []string{
		images.FromPods, images.FromSubnets, images.FromManagement, images.FromStorage, images.FromProvisioning,
	} {
		list = append(list, images.Port{Protocol: "tcp", Number: i + 1, From: from})
	}
	return list
}

// corresponds reports whether two rules differ at most in their sources.
func (r rule) corresponds(other rule) bool {
	sameTraffic := r.port.Protocol == other.port.Protocol && r.port.Number == other.port.Number
	return sameTraffic && r.origin == other.origin && (r.action == deny) == (other.action == deny)
}

// firstOutside returns the first network of a list that is inside none of the others, which are normalized.
func firstOutside(list, others []netip.Prefix) netip.Prefix {
	for _, p := range list {
		i, found := slices.BinarySearchFunc(others, p.Addr(), func(other netip.Prefix, first netip.Addr) int {
			return other.Addr().Compare(first)
		})
		if !found {
			i--
		}
		if i < 0 || !others[i].Contains(p.Addr()) || others[i].Bits() > p.Bits() {
			return p
		}
	}
	return netip.Prefix{}
}
