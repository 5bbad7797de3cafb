package nova

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Room is the free memory, in MiB, of the hypervisors that can take over VMs. It predicts nova's scheduler, which also
// considers server groups and flavors, and so may find less.
type Room []int

// RoomFor returns the room for the VMs of a host. If sameCPU is set, it omits hypervisors that do not have all features
// of that host's CPU.
func RoomFor(host string, nodes []Node, sameCPU bool) (free Room) {
	var features []string
	if i := slices.IndexFunc(nodes, func(n Node) bool { return n.Service.Host == host }); i >= 0 && sameCPU {
		features = nodes[i].CPU.Features
	}
	for _, n := range nodes {
		missing := func(feature string) bool { return !slices.Contains(n.CPU.Features, feature) }
		if n.Service.Host != host && n.Accepts() && !slices.ContainsFunc(features, missing) {
			free = append(free, n.Memory-n.Used)
		}
	}
	return free
}

// Take reserves memory on the hypervisor that has the most, as the scheduler does, and reports whether it has enough.
func (r Room) Take(memory int) bool {
	if len(r) == 0 || slices.Max(r) < memory {
		return false
	}
	r[slices.Index(r, slices.Max(r))] -= memory
	return true
}

// LargestFirst sorts VMs so that small ones do not take the room that only large ones need.
func LargestFirst(servers []Server) {
	slices.SortFunc(servers, func(a, b Server) int {
		return cmp.Or(b.Flavor.RAM-a.Flavor.RAM, cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
}

// Listed joins at most ten names.
func Listed(names []string) string {
	const limit = 10
	if len(names) > limit {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
	}
	return strings.Join(names, ", ")
}

// NoRoom is the reason why a VM that fits into no [Room] stays on its host.
const NoRoom = "no other hypervisor has room for it"
