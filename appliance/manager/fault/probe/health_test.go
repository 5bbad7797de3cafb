package probe

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"unsafe"

	"roost/appliance/api"
)

func (h *host) setDisks(disks ...api.Disk) *api.Inventory {
	hardware := &api.Inventory{Disks: disks}
	h.Hardware = func() (*api.Inventory, error) { return hardware, nil }
	return hardware
}

// cannedSmartctl prints the file that is named like the device, with the device type as a suffix. The files
// DEVICE.standby and DEVICE.disabled put a disk into these states.
const cannedSmartctl = `device=${!#} options=$*
[[ $device == --scan ]] && device=${0%/usr/*}/scan
[[ $options =~ --device=([^ ]+) ]] && device+=.${BASH_REMATCH[1]}
[[ $options == *--smart=on* ]] && rm "$device.disabled"
if [[ $options == *--nocheck=standby,3* && -e $device.standby ]]; then
	echo '{"smartctl": {"exit_status": 3}}'; exit 3
fi
if [[ -e $device.disabled ]]; then echo '{"smart_support": {"available": true, "enabled": false}}'; exit 4; fi
[[ -e $device ]] && echo "$(<"$device")"`

func smartVerdict(serial string, passed bool) string {
	return fmt.Sprintf(`{"serial_number": %q, "smart_status": {"passed": %t}}`, serial, passed)
}

// TestHealth follows a disk that has SMART disabled, sleeps, fails and stops responding.
func TestHealth(t *testing.T) {
	h := newHost(t, map[string]string{
		"dev/sda": smartVerdict("S1", true), "dev/sda.disabled": "", "dev/sda.standby": "",
	})
	h.installSmartctl(cannedSmartctl)
	h.setDisks(api.Disk{Path: "/dev/sda", Serial: "S1", Bus: "sata"})
	l := &healthProbe{probes: h.Probes}
	h.want("SMART is enabled", h.after(0, l.check))
	h.set(map[string]string{"dev/sda": smartVerdict("S1", false)})
	h.want("a disk in standby is not woken", h.after(healthInterval, l.check))
	l.standby["disk/S1"] += standbyChecks - 1
	const failing = "major disk-failing disk/S1: worker-0: disk sda (S1) reports that it will fail soon"
	h.want("after a day it is", h.after(day, l.check), failing)
	h.want("in standby again", h.after(healthInterval, l.check), failing)
	l = &healthProbe{probes: h.Probes}
	h.want("after a restart of the daemon", h.after(healthInterval, l.check), failing)
	remove(t, h, "dev/sda")
	remove(t, h, "dev/sda.standby")
	h.want("no response", h.after(healthInterval, l.check), failing, "warning disk-health-unknown disk/S1: worker-0: "+
		"the health of disk sda (S1) is unknown: smartctl failed: exit status 1")
}

// TestFailedCommandIsNoStandby has a disk fail all commands. smartctl then exits as it does for a disk in standby.
func TestFailedCommandIsNoStandby(t *testing.T) {
	h := newHost(t, map[string]string{"dev/sda": smartVerdict("S1", true)})
	h.installSmartctl(cannedSmartctl)
	h.setDisks(api.Disk{Path: "/dev/sda", Serial: "S1", Bus: "sata"})
	l := &healthProbe{probes: h.Probes}
	h.want("it responds", h.after(0, l.check))
	h.installSmartctl(`[[ $* == *--nocheck=* ]] || exit 2
echo '{"smartctl": {"exit_status": 3, "messages": [{"string": "Device is in SLEEP mode, exit(3)"}]}}'; exit 3`)
	h.want("it fails", h.after(healthInterval, l.check), "warning disk-health-unknown disk/S1: worker-0: "+
		"the health of disk sda (S1) is unknown: smartctl failed: exit status 2")
}

// TestHealthUnknown checks which disks are expected to report their health, on a release without smartctl.
func TestHealthUnknown(t *testing.T) {
	h := newHost(t, map[string]string{"sys/block/mmcblk1/device/type": "SD"})
	h.Disk = "/dev/sdb"
	hardware := h.setDisks(
		api.Disk{Path: "/dev/sdb", Serial: "SYSTEM", Bus: "usb"},
		api.Disk{Path: "/dev/sdc", Serial: "STICK", Bus: "usb"},
		api.Disk{Path: "/dev/sdd", Serial: "SAN", Bus: "fc"}, api.Disk{Path: "/dev/vda", Bus: "virtio"},
		api.Disk{Path: "/dev/mmcblk1", Serial: "SD", Bus: "mmc", Removable: true},
	)
	l := &healthProbe{probes: h.Probes}
	h.want("system disk on USB", h.after(0, l.check),
		"warning disk-health-unknown disk/SYSTEM: worker-0: the health of disk sdb (SYSTEM) is unknown: "+noSmartctl)
	h.Disk = "/dev/mmcblk1"
	h.want("system disk on an SD card", h.after(0, l.check), "warning disk-health-unknown disk/SD: worker-0: "+
		"the health of disk mmcblk1 (SD) is unknown: SD cards do not report their health")
	hardware.CPU.Flags = []string{"hypervisor"}
	h.want("virtual machine", h.after(0, l.check))
}

// TestRAID checks that the disks behind a controller are read once, in place of its volumes.
func TestRAID(t *testing.T) {
	for driver, test := range map[string]struct{ device, protocol string }{
		"megaraid_sas": {"dev/bus/4", "megaraid"},
		"smartpqi":     {"dev/sg1", "cciss"},
	} {
		member := func(n int) string { return fmt.Sprintf("%s.%s,%d", test.device, test.protocol, n) }
		scan := []string{`{"name": "/dev/sda", "type": "scsi"}`}
		for n := range 5 {
			scan = append(scan, fmt.Sprintf(`{"name": "/dev/bus/4", "type": "megaraid,%d"}`, n))
		}
		h := newHost(t, map[string]string{
			"sys/class/scsi_host/host4/proc_name": driver,
			"scan":                                `{"devices": [` + strings.Join(scan, ",") + `]}`,
			"sys/4:2:0:0/scsi_generic/sg1":        "",
			"dev/sdc":                             smartVerdict("JBOD", true),
		})
		for name, device := range map[string]struct{ address, level string }{
			"sda": {"4:2:0:0", "RAID-1"}, "sdb": {"4:2:1:0", "RAID-1"}, "sdc": {"4:0:9:0", "N/A"},
		} {
			h.set(map[string]string{
				"sys/" + device.address + "/raid_level": device.level,
				"sys/block/" + name + "/device":         "-> ../../" + device.address,
			})
		}
		h.installSmartctl(cannedSmartctl)
		h.setDisks(api.Disk{Path: "/dev/sda", Bus: "scsi"}, api.Disk{Path: "/dev/sdb", Bus: "scsi"},
			api.Disk{Path: "/dev/sdc", Serial: "JBOD", Bus: "scsi"})
		l := &healthProbe{probes: h.Probes}
		const unknown = "warning disk-health-unknown disk/%s: worker-0: the health of disk %[1]s is unknown: " +
			"no disk behind its RAID controller responds"
		h.want(driver+", unreachable", h.after(0, l.check), fmt.Sprintf(unknown, "sda"), fmt.Sprintf(unknown, "sdb"))

		h.set(map[string]string{
			member(0): smartVerdict("A", true), member(1): smartVerdict("B", false),
			member(2): smartVerdict("JBOD", true),
			member(3): `{"serial_number": "ENCLOSURE", "device_type": {"scsi_value": 13}}`,
		})
		failing := "major disk-failing disk/B: worker-0: disk " + test.protocol +
			",1 behind sda (B) reports that it will fail soon"
		h.want(driver+", a member is failing", h.after(healthInterval, l.check), failing)
		remove(t, h, member(0))
		h.want(driver+", the other is dead", h.after(healthInterval, l.check), failing,
			"major disk-missing disk/sda: worker-0: only 1 of 2 disks behind the RAID controller of sda respond")
		h.set(map[string]string{member(0): smartVerdict("C", true), member(1): smartVerdict("D", true)})
		h.want(driver+", both are replaced", h.after(healthInterval, l.check))
	}
}

// TestEMMC checks that wear is read from the device, and from the copy of the boot only if that fails.
func TestEMMC(t *testing.T) {
	if size := unsafe.Sizeof(mmcCommand{}); size != 72 {
		t.Errorf("struct mmc_ioc_cmd has %d bytes, want 72", size)
	}
	const dir = "sys/block/mmcblk0/device/"
	h := newHost(t, map[string]string{
		dir + "type": "MMC", dir + "life_time": "0x01 0x02", dir + "pre_eol_info": "0x01",
	})
	h.setDisks(api.Disk{Path: "/dev/mmcblk0", Bus: "mmc"})
	register := make([]byte, 512)
	refused := error(nil)
	l := &healthProbe{probes: h.Probes, extCSD: func(string) ([]byte, error) { return register, refused }}
	h.want("nothing is defined", h.after(0, l.check), "warning disk-health-unknown disk/mmcblk0: worker-0: "+
		"the health of disk mmcblk0 is unknown: eMMC before version 5.0 does not report its health")
	const failing = "major disk-failing disk/mmcblk0: worker-0: " +
		"disk mmcblk0 reports that nearly all of its spare blocks are used"
	register[267] = 3
	h.want("urgent, without an estimate", h.after(0, l.check), failing)
	copy(register[267:], []byte{2, 3, 0x0a})
	h.want("worn since the boot", h.after(0, l.check),
		"warning disk-worn disk/mmcblk0: worker-0: 90 % of the rated writes of disk mmcblk0 are used")
	refused = errors.New("operation not permitted")
	h.set(map[string]string{dir + "life_time": "0x0b 0x01", dir + "pre_eol_info": "0x03"})
	h.want("from sysfs", h.after(0, l.check), failing,
		"minor disk-worn disk/mmcblk0: worker-0: 100 % of the rated writes of disk mmcblk0 are used")
}
