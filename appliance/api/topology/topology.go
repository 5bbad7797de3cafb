// Package topology derives how a host's hardware is arranged and used: by NUMA node, with the names of the PCI ID
// database. The console's hardware page and the verbs roost host cpus, memory, disks, interfaces and devices show it.
//
// It is a pure function of records that the API already serves, so it works with hosts and controllers of earlier
// releases. Promises: what a host does not report stays empty, and no inventory makes it fail, because machines report
// theirs before they are approved.
//
// Rejected: adding names on the host, which would enlarge every inventory.
package topology

import (
	"cmp"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// Records are the site's records of one host.
type Records struct {
	Host      *api.Host
	Inventory *api.Inventory
	Config    *spec.Config // nil until the host is approved
	Alarms    []api.Alarm  // alarms in any state
}

// Topology is the hardware of a host.
type Topology struct {
	Nodes      []Node
	Interfaces []Interface
	Disks      []Disk
	Devices    []Device
	// Pending describes the configured huge pages that differ from those that the host has reserved.
	Pending []string
}

// NoNode is the NUMA node of a device that has none, on a host with several.
const NoNode = -1

// Of returns the topology of a host.
func Of(r Records) *Topology {
	r.Config = cmp.Or(r.Config, &spec.Config{})
	t := &Topology{Nodes: nodes(r)}
	t.Pending = pendingHugePages(t.Nodes, r.Config.HugePages)
	byAddress := map[string]*Device{}
	t.Devices = make([]Device, len(r.Inventory.PCI))
	for i, d := range r.Inventory.PCI {
		d.NUMA = t.nodeOf(d.NUMA)
		byAddress[d.Address] = &t.Devices[i]
		t.Devices[i] = named(d)
	}
	t.addInterfaces(r, byAddress)
	t.addDisks(r, byAddress)
	addOwners(r, byAddress)
	return t
}

// nodeOf returns the node of a device. The kernel reports none on most machines with a single node.
func (t *Topology) nodeOf(reported int) int {
	for _, n := range t.Nodes {
		if n.ID == reported || len(t.Nodes) == 1 {
			return n.ID
		}
	}
	return NoNode
}
