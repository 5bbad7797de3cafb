package enrol_test

import (
	"testing"

	"roost/appliance/api"
)

// TestDiskChoice holds which disk a machine is installed to when its operator names none, and what its storage is.
func TestDiskChoice(t *testing.T) {
	const gib = 1 << 30
	// As drivers of RAID controllers and ports for changing disks have it.
	removable := api.Disk{Path: "/dev/sda", Size: 480 * gib, Sector: 512, Bus: "scsi", Removable: true}
	fixed := api.Disk{Path: "/dev/nvme0n1", Size: 960 * gib, Sector: 512, Bus: "nvme"}
	stick := api.Disk{Path: "/dev/sdb", Size: 64 * gib, Sector: 512, Bus: "usb", Removable: true}
	locked := api.Disk{Path: "/dev/sdc", Size: 100 * gib, Sector: 512, Bus: "sata", ReadOnly: true}
	for name, test := range map[string]struct {
		disks   []api.Disk
		want    string // empty: none is chosen
		storage int64
	}{
		"the only disk calls itself removable": {[]api.Disk{removable}, "/dev/sda", 480 * gib},
		"a fixed one is there too":             {[]api.Disk{removable, fixed}, "/dev/nvme0n1", 1440 * gib},
		"a stick and what is read-only":        {[]api.Disk{stick, locked}, "", 0},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDesk(t, nil)
			key, e := machine(t, uuidA, macA)
			e.Inventory.Disks = test.disks
			h, err := d.manager.Enroll(t.Context(), key.Fingerprint(), "10.0.0.1", e)
			if err != nil {
				t.Fatal(err)
			}
			if h.Storage != test.storage {
				t.Errorf("storage %d, want %d", h.Storage, test.storage)
			}
			approved, err := d.approve(h.ID, api.Approval{})
			if test.want == "" {
				if !api.Invalid.In(err) {
					t.Errorf("approve: %v", err)
				}
				return
			}
			if err != nil || approved.Disk != test.want {
				t.Errorf("approve: %+v, %v; want %s", approved, err, test.want)
			}
		})
	}
}
