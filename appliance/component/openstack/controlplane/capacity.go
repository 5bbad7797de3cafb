package controlplane

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"roost/appliance/component"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/spec"
)

// footprint is the memory of one VM.
type footprint struct {
	Host   string `json:"host"`
	Memory int    `json:"memory"`
}

const footprintQuery = `SELECT JSON_OBJECT('host', host, 'memory', memory_mb) FROM nova.instances
WHERE deleted = 0 AND host IS NOT NULL ORDER BY memory_mb DESC`

// findCapacity detects hosts whose VMs the others could not take over.
func (a *Agent) findCapacity(ctx context.Context, c *spec.Config, f *component.Faults) error {
	if !a.CurrentPlacement().Cloud.HasCeph() {
		return nil
	}
	r, client, err := a.logIn(ctx, c)
	if err != nil {
		return err
	}
	nodes, err := client.Nodes(ctx)
	if err != nil {
		return err
	}
	return r.withDatabase(func(ctx context.Context, db Database) error {
		vms, err := rows[footprint](ctx, db, footprintQuery)
		reportCapacity(f, nodes, vms)
		return err
	})(ctx)
}

// reportCapacity adds the condition for missing capacity. vms is sorted, the largest first.
func reportCapacity(f *component.Faults, nodes []nova.Node, vms []footprint) {
	if len(nodes) < 2 {
		return
	}
	rooms := map[string]nova.Room{}
	missing := map[string]int{}
	for _, vm := range vms {
		if _, found := rooms[vm.Host]; !found {
			rooms[vm.Host] = nova.RoomFor(vm.Host, nodes, false)
		}
		if !rooms[vm.Host].Take(vm.Memory) {
			missing[vm.Host] += vm.Memory
		}
	}
	var texts []string
	for _, host := range slices.Sorted(maps.Keys(missing)) {
		texts = append(texts, fmt.Sprintf("%s (%d MiB)", host, missing[host]))
	}
	if len(texts) > 0 {
		f.Add("failover-capacity-low", "openstack", nil,
			"the other hypervisors could not take over all VMs of "+nova.Listed(texts))
	}
}
