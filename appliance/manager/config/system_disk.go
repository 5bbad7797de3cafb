package config

import (
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// checkSystemDisk refuses a new entry of ceph.disks for the disk that a host is installed on, or is being installed to.
// A stored entry does not block other changes.
func checkSystemDisk(tx *store.Tx, h *api.Host, have, next *spec.Config) error {
	if next.Ceph == nil || h.Disk == "" {
		return nil
	}
	system := api.Disk{Path: h.Disk}
	if machine := store.Inventories().Peek(tx, h.ID); machine != nil {
		if i := slices.IndexFunc(machine.Disks, func(d api.Disk) bool { return d.HasName(h.Disk) }); i >= 0 {
			system = machine.Disks[i]
		}
	}
	for _, d := range next.Ceph.On(h.Name) {
		same := func(old spec.CephDisk) bool { return old.Path == d.Path }
		stored := have.Ceph != nil && slices.ContainsFunc(have.Ceph.On(h.Name), same)
		ignored := d.Gone || d.Host == "" && h.Personality == "witness"
		if system.HasName(d.Path) && !stored && !ignored {
			return api.Invalid.Errorf("cannot use %s for Ceph: it is the system disk of host %s; "+
				"choose another one from roost host disks %[2]s", d.Path, h.Name)
		}
	}
	return nil
}
