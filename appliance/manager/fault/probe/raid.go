package probe

import (
	"context"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"roost/appliance/api"
)

// raidController is a hardware RAID controller whose disks smartctl can reach.
type raidController struct {
	host     int    // number of the SCSI host
	protocol string // device type of smartctl: megaraid or cciss
}

// raidController returns the controller of a disk that is a RAID volume.
func (t tree) raidController(d disk) (c raidController, isVolume bool) {
	var channel int
	address, _ := os.Readlink(t.path("sys/block", d.name, "device")) // HOST:CHANNEL:TARGET:LUN
	if _, err := fmt.Sscanf(path.Base(address), "%d:%d:", &c.host, &channel); err != nil {
		return c, false
	}
	switch t.text(fmt.Sprintf("sys/class/scsi_host/host%d/proc_name", c.host)) {
	case "megaraid_sas":
		c.protocol = "megaraid"
		return c, channel >= 2 // MEGASAS_MAX_PD_CHANNELS; the lower ones have disks that are passed through
	case "hpsa", "smartpqi":
		c.protocol = "cciss"
		level := t.text("sys/block", d.name, "device/raid_level")
		return c, level != "" && level != "N/A"
	}
	return c, false
}

// members reads the health of the disks behind a controller, except those that the host also sees directly.
func (l *healthProbe) members(ctx context.Context, c raidController, volume disk, direct []disk) (out []checkedDisk) {
	add := func(device, deviceType string) (responds bool) {
		r := l.query(ctx, device, "--device="+deviceType)
		serial := strings.TrimSpace(r.Serial)
		id := part("disk/" + sanitize(serial))
		listed := slices.ContainsFunc(direct, func(d disk) bool { return d.Serial == serial }) ||
			slices.ContainsFunc(out, func(d checkedDisk) bool { return d.id == id }) // by its other SAS port
		if serial != "" && r.DeviceType.SCSI == 0 && !listed {
			name := deviceType + " behind " + volume.name
			out = append(out, checkedDisk{disk{Disk: api.Disk{Serial: serial}, name: name, id: id}, r.health()})
		}
		return serial != ""
	}
	t := tree(l.probes.Root)
	if c.protocol == "megaraid" {
		for _, found := range l.smartctl(ctx, "--scan").Devices {
			if found.Name == fmt.Sprintf("/dev/bus/%d", c.host) {
				add(found.Name, found.Type)
			}
		}
		return out
	}
	// smartctl opens the device for writing. On a block device, udev would then read the partition table again.
	device := volume.Path
	if generic := t.glob("sys/block/" + volume.name + "/device/scsi_generic/*"); len(generic) > 0 {
		device = "/dev/" + path.Base(generic[0])
	}
	// smartctl cannot list these disks. Their numbers are consecutive, but a failed disk leaves a gap.
	const maxDisks, maxGap = 128, 4
	for n, gap := 0, 0; n < maxDisks && gap < maxGap; n++ {
		gap++
		if add(device, fmt.Sprintf("cciss,%d", n)) {
			gap = 0
		}
	}
	return out
}

// lostMembers adds a condition if fewer disks respond behind a controller than earlier in this boot.
func (f *result) lostMembers(c raidController, volume *disk, responding int) {
	key := fmt.Sprintf("members %d", c.host)
	switch most := int(f.Counts[key]); {
	case responding > most:
		f.Counts[key] = uint64(responding)
		f.changed = true
	case responding < most:
		f.add("disk-missing", volume.id,
			fmt.Sprintf("only %d of %d disks behind the RAID controller of %s respond", responding, most, volume))
	}
}
