package probe

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/test/scenario"
)

// ataDisk describes a SATA disk whose responses the real smartctl replays.
type ataDisk struct {
	model, firmware string
	solidState      bool
	noSMART         bool
	verdict         int // of SMART RETURN STATUS: 1 is "failing"
	attributes      []ataAttribute
}

type ataAttribute struct {
	id, value, threshold uint8
	raw                  uint32
	prefailure           bool
}

// dialogue returns the disk's responses in the format of smartctl --report=ataioctl,2.
func (d ataDisk) dialogue() string {
	identity := make([]byte, 512)
	values := make([]byte, 512)
	thresholds := make([]byte, 512)
	word := func(n int, value uint16) { binary.LittleEndian.PutUint16(identity[2*n:], value) }
	text := func(n, length int, s string) {
		for i, c := range []byte(fmt.Sprintf("%-*s", length, s)) {
			identity[2*n+(i^1)] = c
		}
	}
	text(10, 20, "S1")
	text(23, 8, d.firmware)
	text(27, 40, d.model)
	word(83, 0x4000) // words 82 to 87 are valid
	word(87, 0x4000)
	if !d.noSMART {
		word(82, 1)
		word(85, 1)
	}
	word(217, 7200)
	if d.solidState {
		word(217, 1)
	}
	for i, a := range d.attributes {
		entry := values[2+12*i:]
		entry[0] = a.id
		entry[3] = a.value
		entry[4] = a.value
		if a.prefailure {
			entry[1] = 1
		}
		binary.LittleEndian.PutUint32(entry[5:], a.raw)
		thresholds[2+12*i] = a.id
		thresholds[3+12*i] = a.threshold
	}
	var b strings.Builder
	command := func(name string, result int, sector []byte) {
		fmt.Fprintf(&b, "REPORT-IOCTL: Device=/dev/sda Command=%s\n", name)
		fmt.Fprintf(&b, "REPORT-IOCTL: Device=/dev/sda Command=%s returned %d\n", name, result)
		if sector == nil {
			return
		}
		for _, c := range sector[:511] {
			sector[511] -= c // checksum
		}
		fmt.Fprintf(&b, "===== [%s] DATA START (BASE-16) =====\n", name)
		for i := 0; i < len(sector); i += 16 {
			fmt.Fprintf(&b, "%03d-%03d: % x\n", i, i+15, sector[i:i+16])
		}
		fmt.Fprintf(&b, "===== [%s] DATA END (512 Bytes) =====\n", name)
	}
	command("CHECK POWER MODE", 0, nil)
	command("IDENTIFY DEVICE", 0, identity)
	command("SMART READ ATTRIBUTE VALUES", 0, values)
	command("SMART READ ATTRIBUTE THRESHOLDS", 0, thresholds)
	command("SMART STATUS CHECK", d.verdict, nil)
	return b.String()
}

// installSmartctl makes a shell script the smartctl of the host.
func (h *host) installSmartctl(script string) {
	h.set(map[string]string{smartctlPath: "#!/bin/bash\n" + script + "\n"})
	if err := os.Chmod(filepath.Join(h.Root, smartctlPath), 0o755); err != nil {
		h.t.Fatal(err)
	}
}

// TestSMARTAttributes runs the real smartctl, with its drive database, on the responses of SATA disks.
func TestSMARTAttributes(t *testing.T) {
	smartctl := scenario.Programs(t, "smartmontools") + "/usr/sbin/smartctl"
	const (
		hardDisk = "ST4000NM0033-9ZM170"
		failing  = "major disk-failing disk/S1: worker-0: disk sda (S1) reports that "
	)
	for name, test := range map[string]struct {
		disk ataDisk
		want string
	}{
		"healthy": {ataDisk{model: hardDisk, attributes: []ataAttribute{
			{5, 100, 10, 8, true}, {197, 100, 0, 0, false}, {198, 100, 0, 0, false},
		}}, ""},
		"pending sectors": {
			ataDisk{model: hardDisk, attributes: []ataAttribute{{197, 100, 0, 16, false}, {198, 100, 0, 8, false}}},
			failing + "it has unreadable sectors (16)",
		},
		"uncorrectable sectors": {
			ataDisk{model: hardDisk, attributes: []ataAttribute{{198, 100, 0, 8, false}}},
			failing + "it has uncorrectable sectors (8)",
		},
		"failed verdict": {ataDisk{model: hardDisk, verdict: 1}, failing + "it will fail soon"},
		"no spare sectors": {
			ataDisk{model: hardDisk, verdict: 1, attributes: []ataAttribute{{5, 3, 10, 4000, true}}},
			failing + "it will fail soon: attribute Reallocated_Sector_Ct is at its threshold",
		},
		"old": {
			ataDisk{model: hardDisk, attributes: []ataAttribute{{4, 19, 20, 82_000, false}}},
			"minor disk-worn disk/S1: worker-0: attribute Start_Stop_Count of disk sda (S1) is at its threshold",
		},
		"warm": {ataDisk{model: hardDisk, attributes: []ataAttribute{{190, 40, 45, 60, false}}}, ""},
		"worn, without an endurance indicator": {
			ataDisk{model: "Samsung SSD 850 EVO 250GB", solidState: true,
				attributes: []ataAttribute{{177, 7, 0, 1950, true}}},
			"warning disk-worn disk/S1: worker-0: 93 % of the rated writes of disk sda (S1) are used",
		},
		"attribute 198 counts reads": {
			ataDisk{model: "OCZ-VERTEX", firmware: "1.6", solidState: true,
				attributes: []ataAttribute{{198, 0, 0, 99999, false}}},
			"",
		},
		"the wear attribute counts up": {
			ataDisk{model: "WDC  WDS500G2B0A-00SM50", solidState: true,
				attributes: []ataAttribute{{230, 1, 0, 1, false}}},
			"",
		},
		"pending sectors under another name": {
			ataDisk{model: "INTEL SSDSC2KB480G8", solidState: true,
				attributes: []ataAttribute{{197, 100, 0, 2, false}}},
			failing + "it has unreadable sectors (2)",
		},
		"attribute 197 alternates": {
			ataDisk{model: "CT500MX500SSD1", solidState: true, attributes: []ataAttribute{{197, 100, 0, 1, false}}},
			"",
		},
		"wear only in the raw value": {
			ataDisk{model: "KINGSTON SA400S37240G", solidState: true,
				attributes: []ataAttribute{{231, 100, 0, 7, false}}},
			"warning disk-worn disk/S1: worker-0: 93 % of the rated writes of disk sda (S1) are used",
		},
		"wear as the used life": {
			ataDisk{model: "M4-CT128M4SSD2", solidState: true, attributes: []ataAttribute{{202, 7, 1, 93, false}}},
			"warning disk-worn disk/S1: worker-0: 93 % of the rated writes of disk sda (S1) are used",
		},
		"no SMART": {
			ataDisk{model: "Flash Module", noSMART: true},
			"warning disk-health-unknown disk/S1: worker-0: " +
				"the health of disk sda (S1) is unknown: it provides no SMART data",
		},
	} {
		h := newHost(t, map[string]string{"dev/sda": test.disk.dialogue()})
		h.installSmartctl(`exec '` + smartctl + `' "${@:1:$#-1}" - <"${!#}"`)
		h.setDisks(api.Disk{Path: "/dev/sda", Serial: "S1", Bus: "sata"})
		l := &healthProbe{probes: h.Probes}
		h.want(name, h.after(0, l.check), lines(test.want)...)
		h.want(name+", with the check for standby", h.after(healthInterval, l.check), lines(test.want)...)
	}
}

// smartReports are reports that smartctl cannot replay, with the health that they show.
func smartReports() map[string]health {
	nvme := func(warning, used, mediaErrors int) string {
		return fmt.Sprintf(`{"smart_status": {"passed": %t}, "nvme_smart_health_information_log":
			{"critical_warning": %d, "percentage_used": %d, "media_errors": %d}}`,
			warning == 0, warning, used, mediaErrors)
	}
	return map[string]health{
		nvme(0, 3, 0):         {used: 3},
		nvme(1<<1, 3, 0):      {used: 3},
		nvme(1<<0, 120, 0):    {failing: "few of its spare blocks are left", used: 120},
		nvme(1<<2, 1, 0):      {failing: "it is no longer reliable", used: 1},
		nvme(1<<2, 104, 0):    {used: 104},
		nvme(1<<2, 104, 9):    {failing: "it is no longer reliable", used: 104},
		nvme(1<<3|1<<2, 1, 0): {failing: "it is read-only", used: 1},

		`{"smart_status": {"passed": true}, "scsi_percentage_used_endurance_indicator": 57}`: {used: 57},

		`{"smart_status": {"passed": false, "scsi": {"asc": 93, "ascq": 16}}}`: {failing: "it will fail soon"},
		`{"smart_status": {"passed": false, "scsi": {"asc": 11, "ascq": 1}}}`:  {},

		`{"smart_status": {"passed": true}, "smart_support": {"available": false}}`: {
			unknown: "it provides no SMART data",
		},
		`{"ata_smart_attributes": {"table": [{"id": 177, "name": "Wear_Leveling_Count", "value": 50}]},
			"ata_device_statistics": {"pages": [{"number": 7, "table": [{"offset": 8, "value": 42}]}]}}`: {used: 42},
		`{"smartctl": {"exit_status": 1, "messages": [{"string": "Unknown USB bridge", "severity": "error"}]}}`: {
			unknown: "Unknown USB bridge",
		},
		``: {unknown: "smartctl failed: unexpected end of JSON input"},
	}
}

func TestSMARTReports(t *testing.T) {
	for report, want := range smartReports() {
		got := parseSmartReport([]byte(report), nil).health()
		got.damage = nil
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s:\ngot  %+v\nwant %+v", report, got, want)
		}
	}
}

func FuzzSMARTReport(f *testing.F) {
	for report := range smartReports() {
		f.Add([]byte(report))
	}
	f.Fuzz(func(t *testing.T, report []byte) {
		h := parseSmartReport(report, nil).health()
		if h.unknown != "" && !reflect.DeepEqual(h, health{unknown: h.unknown}) {
			t.Errorf("unknown health with data: %+v", h)
		}
	})
}
