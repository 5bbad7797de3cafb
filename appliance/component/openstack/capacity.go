package openstack

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"roost/appliance/component"
	"roost/appliance/spec"
)

// room is the free memory, in MiB, of the hypervisors that can take over VMs. It predicts nova's scheduler, which also
// considers server groups and flavors, and so may find less.
type room []int

// roomFor returns the room for the VMs of a host. If sameCPU is set, it omits hypervisors that do not have all features
// of that host's CPU.
func roomFor(host string, nodes []node, sameCPU bool) (free room) {
	var features []string
	if i := slices.IndexFunc(nodes, func(n node) bool { return n.Service.Host == host }); i >= 0 && sameCPU {
		features = nodes[i].CPU.Features
	}
	for _, n := range nodes {
		missing := func(feature string) bool { return !slices.Contains(n.CPU.Features, feature) }
		if n.Service.Host != host && n.accepts() && !slices.ContainsFunc(features, missing) {
			free = append(free, n.Memory-n.Used)
		}
	}
	return free
}

// take reserves memory on the hypervisor that has the most, as the scheduler does, and reports whether it has enough.
func (r room) take(memory int) bool {
	if len(r) == 0 || slices.Max(r) < memory {
		return false
	}
	r[slices.Index(r, slices.Max(r))] -= memory
	return true
}

// largestFirst sorts VMs so that small ones do not take the room that only large ones need.
func largestFirst(servers []server) {
	slices.SortFunc(servers, func(a, b server) int {
		return cmp.Or(b.Flavor.RAM-a.Flavor.RAM, cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
}

// footprint is the memory of one VM.
type footprint struct {
	Host   string `json:"host"`
	Memory int    `json:"memory"`
}

const footprintQuery = `SELECT JSON_OBJECT('host', host, 'memory', memory_mb) FROM nova.instances
WHERE deleted = 0 AND host IS NOT NULL ORDER BY memory_mb DESC`

// findCapacity detects hosts whose VMs the others could not take over.
func (h *Controller) findCapacity(ctx context.Context, c *spec.Config, f *component.Faults) error {
	if !h.currentPlacement().Cloud.HasCeph() {
		return nil
	}
	b, client, err := h.logIn(ctx, c)
	if err != nil {
		return err
	}
	nodes, err := client.nodes(ctx)
	if err != nil {
		return err
	}
	return b.withDatabase(func(ctx context.Context, db Database) error {
		vms, err := rows[footprint](ctx, db, footprintQuery)
		reportCapacity(f, nodes, vms)
		return err
	})(ctx)
}

// reportCapacity adds the condition for missing capacity. vms is sorted, the largest first.
func reportCapacity(f *component.Faults, nodes []node, vms []footprint) {
	if len(nodes) < 2 {
		return
	}
	rooms, missing := map[string]room{}, map[string]int{}
	for _, vm := range vms {
		if _, found := rooms[vm.Host]; !found {
			rooms[vm.Host] = roomFor(vm.Host, nodes, false)
		}
		if !rooms[vm.Host].take(vm.Memory) {
			missing[vm.Host] += vm.Memory
		}
	}
	var texts []string
	for _, host := range slices.Sorted(maps.Keys(missing)) {
		texts = append(texts, fmt.Sprintf("%s (%d MiB)", host, missing[host]))
	}
	if len(texts) > 0 {
		f.Add("failover-capacity-low", "openstack", nil,
			"the other hypervisors could not take over all VMs of "+listed(texts))
	}
}

// listed joins at most ten names.
func listed(names []string) string {
	const limit = 10
	if len(names) > limit {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
	}
	return strings.Join(names, ", ")
}
