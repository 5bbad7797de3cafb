package probe

import (
	"fmt"
	"path"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

func TestDisks(t *testing.T) {
	h := newHost(t, map[string]string{"dev/sda": "", "dev/sdb": "", "dev/disk/by-id/wwn-0x5": "-> ../../sdb"})
	hardware := &api.Inventory{Disks: []api.Disk{
		{Path: "/dev/sda", Serial: "S 1", Bus: "sata"},
		{Path: "/dev/sdb", Serial: "S2", Bus: "sata", Rotational: true},
		{Path: "/dev/sdc", Serial: "STICK", Bus: "usb"}, {Path: "/dev/nvme0n1", Bus: "nvme"},
	}}
	h.Hardware = func() (*api.Inventory, error) { return hardware, nil }
	h.config.Ceph = &spec.Ceph{Disks: []spec.CephDisk{
		{Path: "/dev/disk/by-id/wwn-0x5"}, {Path: "/dev/sdx", Host: "other"}, {Path: "/dev/sdy", Gone: true},
	}}
	for path, want := range map[string]string{"/dev/sda": "S-1", "/dev/nvme0n1": "nvme0n1", "/dev/sdx": ""} {
		if got := h.DiskName(path); got != want {
			t.Errorf("alarms call %s %q, want %q", path, got, want)
		}
	}
	l := &diskProbe{probes: h.Probes}
	wrote := func(name string, count, ms int) {
		h.set(map[string]string{"sys/block/" + name + "/stat": fmt.Sprintf("1 0 8 1 %d 0 8 %d 0 0 0\n", count, ms)})
	}
	wrote("sda", 1000, 1000)
	wrote("sdb", 1000, 1000)
	h.want("at first", h.after(0, l.check))

	wrote("sda", 1100, 16_000)
	wrote("sdb", 1100, 16_000)
	h.want("both take 150 ms", h.after(time.Minute, l.check),
		"minor disk-slow disk/S-1: worker-0: disk sda (S 1) takes about 150 ms per write")
	wrote("sda", 1101, 17_000)
	wrote("sdb", 1200, 76_000)
	h.want("one write tells nothing", h.after(time.Minute, l.check),
		"minor disk-slow disk/S2: worker-0: disk sdb (S2) takes about 600 ms per write")

	wrote("sda", 1104, 37_000)
	wrote("sdb", 1201, 76_100)
	h.want("three writes in 20 s", h.after(time.Minute, l.check),
		"minor disk-slow disk/S-1: worker-0: disk sda (S 1) takes about 6670 ms per write")
	hardware.Disks = hardware.Disks[:1]
	remove(t, h, "dev/sdb")
	h.want("one is gone", h.after(time.Minute, l.check),
		"major disk-missing disk/S2: worker-0: disk /dev/disk/by-id/wwn-0x5 is missing")
}

func TestDiskNames(t *testing.T) {
	h := newHost(t, nil)
	h.Disk = "/dev/sdy"
	h.Hardware = func() (*api.Inventory, error) {
		return &api.Inventory{Disks: []api.Disk{
			{Path: "/dev/sda", Serial: "RAID", WWN: "naa.1"}, {Path: "/dev/sdb", Serial: "RAID", WWN: "naa.2"},
			{Path: "/dev/vda"}, {Path: "/dev/cciss/c0d0"},
			{Path: "/dev/sdx", Serial: "X", Bus: "usb"}, {Path: "/dev/sdy", Serial: "Y", Bus: "usb"},
		}}, nil
	}
	list := h.disks()
	var got []part
	for _, d := range list {
		if !d.removable {
			got = append(got, d.id)
		}
	}
	if want := "[disk/naa.1 disk/naa.2 disk/vda disk/cciss!c0d0 disk/Y]"; fmt.Sprint(got) != want {
		t.Errorf("got  %v\nwant %s", got, want)
	}
	for device, want := range map[string]bool{"sda": true, "sda4": true, "sdaa": false, "sdb1": false, "dm-0": false} {
		if list[0].contains(device) != want {
			t.Errorf("sda holds %s: %v", device, !want)
		}
	}
	if nvme := (disk{name: "nvme0n1"}); !nvme.contains("nvme0n1p2") || nvme.contains("nvme0n12") {
		t.Error("a partition of nvme0n1 is confused with another namespace")
	}
}

// TestVolumeErrors checks that errors count only on devices that are backed by a disk of the host.
func TestVolumeErrors(t *testing.T) {
	const sata, virtual = "pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0/block/", "virtual/block/"
	h := newHost(t, map[string]string{
		"sys/devices/" + sata + "sda/sda4/partition":         "4",
		"sys/devices/" + virtual + "loop3/loop3p1/partition": "1",
		"sys/devices/" + virtual + "dm-1/slaves/sda4":        "",
		"sys/devices/" + virtual + "dm-2/slaves/rbd0":        "",
		"sys/fs/ext4/rbd7/errors_count":                      "1", // already unmapped
	})
	for _, where := range []string{
		sata + "sda", sata + "sda/sda4", virtual + "dm-1", virtual + "dm-2", virtual + "loop3",
		virtual + "loop3/loop3p1", virtual + "nbd0", "rbd/0/block/rbd0",
		"platform/host7/session1/target7:0:0/7:0:0:1/block/sdf",
	} {
		h.set(map[string]string{
			"sys/devices/" + where + "/size":                    "8",
			"sys/class/block/" + path.Base(where):               "-> ../../devices/" + where,
			"sys/fs/ext4/" + path.Base(where) + "/errors_count": "1",
		})
	}
	var devices []string
	for _, trouble := range DiskErrors(h.Root) {
		devices = append(devices, trouble.Device)
	}
	if got, want := fmt.Sprint(devices), "[dm-1 sda sda4]"; got != want {
		t.Errorf("errors on %s, want %s", got, want)
	}
}
