package kubernetes

import (
	"cmp"
	"net"
	"slices"
)

// podMTU returns the MTU of pods: the configured one, or that of the link with the node's address if it is smaller.
func podMTU(configured int, address string) int {
	mtu := cmp.Or(configured, 1500)
	links, _ := net.Interfaces() // without them, the host still reports the path MTU to its pods
	for _, link := range links {
		addresses, _ := link.Addrs()
		if slices.ContainsFunc(addresses, func(a net.Addr) bool {
			prefix, ok := a.(*net.IPNet)
			return ok && prefix.IP.String() == address
		}) {
			return min(mtu, link.MTU)
		}
	}
	return mtu
}
