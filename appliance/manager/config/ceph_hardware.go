package config

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// checkCephHardware refuses new device classes and memory targets that do not suit the hosts. inventory returns that of
// the host with an ID, or nil.
func checkCephHardware(hosts []member, inventory func(string) *api.Inventory, have, next *spec.Ceph) error {
	if next == nil {
		return nil
	}
	if have == nil {
		have = &spec.Ceph{}
	}
	for _, h := range hosts {
		need := func(c *spec.Ceph) int64 { return int64(len(c.On(h.Name))) * c.OSDMemoryBytes() }
		if h.Memory > 0 && need(next) > need(have) && need(next) > h.Memory/4*3 {
			return api.Invalid.Errorf("cannot use osdMemory %s for Ceph: the OSDs of host %s would take more than "+
				"three quarters of its memory; set a smaller size, or auto", next.OSDMemory, h.Name)
		}
	}
	classes := diskClasses(hosts, inventory, next)
	if next.DeviceClass == "" && len(classes) > max(1, len(diskClasses(hosts, inventory, have))) {
		return api.Invalid.Errorf("cannot mix disks of the classes %s in Ceph: every pool would use the slowest too; "+
			"set ceph.deviceClass to the class for the pools, or to any", strings.Join(classes, " and "))
	}
	return nil
}

// checkCephOfHost is [checkCephHardware] for the configuration of one host. Whichever host coordinates Ceph applies its
// own settings to the pools, so they must not differ between hosts.
func checkCephOfHost(tx *store.Tx, h *api.Host, have, next, site *spec.Ceph) error {
	samePools := func(other *spec.Ceph) bool {
		other = cmp.Or(other, &spec.Ceph{})
		return next.DeviceClass == other.DeviceClass && maps.Equal(next.PoolClasses, other.PoolClasses) &&
			next.SingleCopyWrites == other.SingleCopyWrites
	}
	if next != nil && !samePools(have) && !samePools(site) && len(members(tx)) > 1 {
		return api.Invalid.Errorf("cannot set deviceClass, poolClasses or singleCopyWrites for host %s alone: "+
			"they apply to the entire cluster; use roost site config", h.Name)
	}
	return checkCephHardware([]member{{Host: h}}, inventories(tx), have, next)
}

// diskClasses returns the classes of the disks that stay in Ceph, as far as the hosts have reported them.
func diskClasses(hosts []member, inventory func(string) *api.Inventory, c *spec.Ceph) []string {
	classes := map[string]bool{}
	for _, h := range hosts {
		var found []api.Disk
		if machine := inventory(h.ID); machine != nil {
			found = machine.Disks
		}
		for _, d := range c.On(h.Name) {
			switch i := slices.IndexFunc(found, func(disk api.Disk) bool { return disk.HasName(d.Path) }); {
			case d.Gone || d.Leave:
			case d.Class != "":
				classes[d.Class] = true
			case i >= 0 && found[i].Rotational:
				classes["hdd"] = true
			case i >= 0:
				classes["ssd"] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(classes))
}

// ineffectiveWarnings lists the changed settings that the disks give no effect.
func ineffectiveWarnings(hosts []member, inventory func(string) *api.Inventory, have, next *spec.Ceph) (out []string) {
	classes := diskClasses(hosts, inventory, next)
	before := poolClasses(have)
	for _, class := range poolClasses(next) {
		if len(classes) > 0 && !slices.Contains(classes, class) && !slices.Contains(before, class) {
			out = append(out, "No disk has the class "+class+", so no pool moves to it; the disks have "+
				strings.Join(classes, " and ")+".")
		}
	}
	servers := slices.DeleteFunc(slices.Clone(hosts), func(h member) bool { return len(next.On(h.Name)) == 0 })
	if next.SingleCopyWrites && !have.SingleCopyWrites && len(servers) > 2 {
		out = append(out, "singleCopyWrites has no effect while more than two hosts have disks.")
	}
	return out
}

// poolClasses returns the device classes that pools are to use.
func poolClasses(c *spec.Ceph) []string {
	all := slices.AppendSeq([]string{c.DeviceClass}, maps.Values(c.PoolClasses))
	slices.Sort(all)
	unbound := func(class string) bool { return class == "" || class == spec.AnyClass }
	return slices.DeleteFunc(slices.Compact(all), unbound)
}

// cephHardwareWarnings describes the cost of changed device classes, memory targets and singleCopyWrites.
func cephHardwareWarnings(have, next *spec.Ceph) (warnings []string) {
	if next.DeviceClass != "" &&
		(have.DeviceClass != next.DeviceClass || !maps.Equal(have.PoolClasses, next.PoolClasses)) {
		warnings = append(warnings, "Ceph may copy all data of a pool whose device class changes. "+
			"Clients keep working, but more slowly.")
	}
	if next.SingleCopyWrites && !have.SingleCopyWrites {
		warnings = append(warnings, "While one server is away and until recovery ends, new writes have one copy. "+
			"They are lost if the other server's disk fails in that time.")
	}
	if have.SingleCopyWrites && !next.SingleCopyWrites {
		warnings = append(warnings, "If a server is away or recovering, I/O stops until both have all data.")
	}
	if have.OSDMemory != next.OSDMemory {
		warnings = append(warnings, "Memory for OSDs is taken from pods and VMs; "+
			"check with roost host top that the hosts have it.")
	}
	return warnings
}
