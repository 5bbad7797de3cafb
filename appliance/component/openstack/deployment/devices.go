package deployment

import (
	"encoding/json"
	"maps"
	"slices"

	"roost/appliance/component/openstack/oslo"
	"roost/appliance/spec"
)

// Function is a PCI function that the host has bound to vfio-pci.
type Function struct {
	Device  spec.Device // the entry of the configuration that yields it
	Address string
	Group   string // IOMMU group
	Netdev  string // network interface of its physical function, if that has one
}

// deviceTag is the key by which an alias selects functions. The image's nova accepts it (recipes/parts/openstack.yaml).
const deviceTag = "roost_device"

// PCI returns an alias for each device that a flavor names, and the functions that nova may give to VMs. Functions are
// listed one by one, because the address of a device would offer that too. Those of a physical network have no name, so
// that no flavor bypasses neutron.
func (p Plan) PCI(functions []Function) (s oslo.Section) {
	add := func(key string, value map[string]string) {
		text, _ := json.Marshal(value) // only strings
		s = oslo.NewSection("pci", append(s.Values, key, string(text))...)
	}
	names := map[string]int{}
	for _, f := range p.Spec.Flavors {
		maps.Copy(names, f.Devices)
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		add("alias", map[string]string{"name": name, deviceTag: name})
	}
	for _, f := range functions {
		tag := deviceTag
		value := f.Device.Name
		if f.Device.Physical != "" {
			tag = "physical_network"
			value = f.Device.Physical
		}
		add("device_spec", map[string]string{"address": f.Address, "managed": "no", tag: value})
	}
	return s
}
