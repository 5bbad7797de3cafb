package topology

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"roost/appliance/api"
)

// Interface is a NIC.
type Interface struct {
	api.NIC
	Model string `json:"model,omitempty"` // model name from the PCI ID database
	State string `json:"state"`           // state, as in [api.Link]
	// UsedBy names the bonds, VLANs, bridges and OpenStack networks on the NIC, and "host" if it has an address.
	UsedBy []string `json:"usedBy,omitempty"`
}

func (t *Topology) addInterfaces(r Records, devices map[string]*Device) {
	users := map[string][]string{}
	states := map[string]string{}
	for _, l := range r.Inventory.Links {
		states[l.Name] = l.State
		for _, lower := range l.Lower {
			users[lower] = append(users[lower], l.Name)
		}
	}
	if o := r.Config.OpenStack; o != nil {
		for _, network := range slices.Sorted(maps.Keys(o.Physical)) {
			nic := strings.ToLower(o.Physical[network]) // a name or a MAC address
			users[nic] = append(users[nic], "openstack:"+network)
		}
		delete(users, "") // a network without an uplink
	}
	t.Interfaces = []Interface{}
	for _, nic := range r.Inventory.NICs {
		i := Interface{NIC: nic, State: api.LinkDown, UsedBy: slices.Concat(users[nic.Name], users[nic.MAC])}
		if nic.Carrier {
			i.State = api.LinkUp
		}
		i.State = cmp.Or(states[nic.Name], i.State)
		i.NUMA = t.nodeOf(nic.NUMA)
		if len(nic.Addresses) > 0 {
			i.UsedBy = append(i.UsedBy, "host")
		}
		if d := devices[nic.Bus]; d != nil {
			i.Model = d.Name()
			i.NUMA = d.NUMA
			d.UsedBy = append(d.UsedBy, nic.Name)
		}
		t.Interfaces = append(t.Interfaces, i)
	}
}
