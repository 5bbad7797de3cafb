package config

import (
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// keptDevices returns the devices for a replaced configuration. An omitted list is kept, because clients of earlier
// releases drop it. So is an omitted ID: a file that is applied again must not accept another card.
func keptDevices(want, have spec.Devices) (list spec.Devices) {
	if want == nil {
		return have
	}
	for _, d := range want {
		if stored := have.At(d.PCI); d.ID == "" && stored != nil {
			d.ID = stored.ID
		}
		list = append(list, d)
	}
	return list
}

// recordCards returns the devices with the IDs of the cards that a host has at their addresses.
func recordCards(tx *store.Tx, h *api.Host, list spec.Devices) spec.Devices {
	list = slices.Clone(list)
	for n, d := range list {
		if machine := store.Inventories().Peek(tx, h.ID); d.ID == "" && machine != nil && machine.CheckCard(d) == nil {
			list[n].ID = machine.Function(d.PCI).ID()
		}
	}
	return list
}

// checkDevices refuses a change after which a host cannot provide a device, or needs it itself. A stored entry that
// already fails has an alarm, and does not block other changes.
func checkDevices(tx *store.Tx, h *api.Host, have, next *spec.Config) error {
	for _, d := range next.Devices {
		machine := store.Inventories().Peek(tx, h.ID)
		stored := slices.Contains(have.Devices, d)
		switch {
		case stored && (machine == nil || machine.CheckDevice(have, d, h.Disk) != nil):
			continue
		case h.Origin == "container":
			return api.Invalid.Errorf("cannot use device %q of host %s: a container has no devices", d.Name, h.Name)
		case machine == nil:
			return api.Invalid.Errorf("cannot use device %q of host %s: the host has not reported its hardware; "+
				"wait until it is in service", d.Name, h.Name)
		}
		if err := machine.CheckDevice(next, d, h.Disk); err != nil {
			return api.Invalid.Errorf("cannot use device %q (%s) of host %s: %v", d.Name, d.PCI, h.Name, err)
		}
		// Shortly after a boot, the inventory does not have the DHCP lease yet.
		isBootNIC := func(nic api.NIC) bool { return nic.Bus == d.PCI && nic.MAC != "" && nic.MAC == h.BootMAC }
		if !stored && len(next.AllLinks()) == 0 && slices.ContainsFunc(machine.NICs, isBootNIC) {
			return api.Invalid.Errorf("cannot use device %q (%s) of host %s: the host booted through this NIC; "+
				"choose another, or first configure the host's interfaces", d.Name, d.PCI, h.Name)
		}
	}
	return nil
}

// deviceWarnings returns the plan's notices of changed devices.
func deviceWarnings(have, next *spec.Config) (warnings []string) {
	warn := func(applies bool, format, name string) {
		if applies {
			warnings = append(warnings, fmt.Sprintf(format, name))
		}
	}
	for _, old := range have.Devices {
		d := next.Devices.At(old.PCI)
		hasPods := old.For == spec.ForPods && next.Kubernetes != nil
		warn(d == nil && hasPods, "Device %s returns to the host when that is locked or restarts.", old.Name)
		warn(d == nil && !hasPods, "Device %s returns to the host once no workload has it open.", old.Name)
		warn(d != nil && !old.SameBinding(*d),
			"Device %s changes when the host is locked or restarts; run roost host lock, then unlock.", old.Name)
	}
	for _, d := range next.Devices {
		isNew := !slices.Contains(have.Devices, d)
		warn(isNew && d.For == spec.ForPods && next.Kubernetes == nil,
			"No pod can use device %s: the host does not run Kubernetes.", d.Name)
		warn(isNew && d.For != spec.ForPods && next.OpenStack == nil,
			"Nothing can use device %s: the host does not run OpenStack.", d.Name)
	}
	return warnings
}
