package probe

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
)

const (
	smartctlPath = "usr/sbin/smartctl"
	noSmartctl   = "this release has no smartctl; run roost lock on its recipe and build it again"

	// With skipStandby, smartctl exits with standbyStatus instead of waking a disk.
	skipStandby   = "--nocheck=standby,3"
	standbyStatus = 3
)

// smartReport is the part of the output of smartctl --json that matters here. It is the same from version 7.3 on.
type smartReport struct {
	Smartctl struct {
		ExitStatus int `json:"exit_status"`
		Messages   []struct {
			String, Severity string
		}
	}
	Devices []struct{ Name, Type string } // result of --scan

	Device     struct{ Protocol string }
	Family     string `json:"model_family"`
	Serial     string `json:"serial_number"`
	DeviceType struct {
		SCSI int `json:"scsi_value"` // 0 is a disk
	} `json:"device_type"`
	Support *struct{ Available, Enabled bool } `json:"smart_support"`
	Status  *struct {
		Passed bool
		SCSI   *struct{ ASC int }
	} `json:"smart_status"`

	Attributes struct{ Table []smartAttribute } `json:"ata_smart_attributes"`
	Statistics struct {
		Pages []struct {
			Number int
			Table  []struct {
				Offset int
				Value  *float64 // nil if it is not valid
			}
		}
	} `json:"ata_device_statistics"`
	NVMe     *nvmeLog `json:"nvme_smart_health_information_log"`
	SCSIUsed float64  `json:"scsi_percentage_used_endurance_indicator"`

	SCSIDefects *float64 `json:"scsi_grown_defect_list"`
	SCSIErrors  map[string]struct {
		Uncorrected float64 `json:"total_uncorrected_errors"`
	} `json:"scsi_error_counter_log"`

	failure string // why smartctl returned no report
}

// nvmeLog is the log page "SMART / Health Information" (NVM Express Base Specification 2.0, section 5.16.1.3).
type nvmeLog struct {
	Warning     uint8   `json:"critical_warning"`
	Used        float64 `json:"percentage_used"`
	MediaErrors float64 `json:"media_errors"`
}

// query reads the SMART data of a device. Like smartd, it enables SMART where that is disabled.
func (l *healthProbe) query(ctx context.Context, device string, options ...string) *smartReport {
	args := slices.Concat([]string{"--info", "--health", "--attributes", "--log=ssd"}, options,
		[]string{tree(l.probes.Root).path(device)})
	report := l.smartctl(ctx, args...)
	if s := report.Support; s != nil && s.Available && !s.Enabled {
		l.smartctl(ctx, slices.Concat([]string{"--smart=on"}, args)...)
		report = l.smartctl(ctx, args...)
	}
	if report.Device.Protocol == "SCSI" && report.Status != nil { // other disks have these counters in the report
		report.SCSIErrors = l.smartctl(ctx, slices.Concat([]string{"--log=error"}, args)...).SCSIErrors
	}
	return report
}

// smartctl runs smartctl. A process that a disk blocks in the kernel cannot be killed, and is not started again
// until it has exited.
func (l *healthProbe) smartctl(ctx context.Context, args ...string) *smartReport {
	name := strings.Join(slices.DeleteFunc(slices.Clone(args), func(a string) bool { return a == skipStandby }), " ")
	timeout := &smartReport{failure: "it does not respond"}
	report, done := l.reports.do(ctx, name, healthTimeout, func() *smartReport {
		ctx, cancel := context.WithTimeout(ctx, healthTimeout)
		defer cancel()
		program := tree(l.probes.Root).path(smartctlPath)
		out, err := exec.CommandContext(ctx, program, append([]string{"--json"}, args...)...).Output()
		if ctx.Err() != nil {
			return timeout
		}
		return parseSmartReport(out, err)
	})
	if !done {
		return timeout
	}
	return report
}

// parseSmartReport decodes the output of smartctl. Its exit status is a bit mask that is also set for a failing disk,
// so exit matters only if there is no report.
func parseSmartReport(out []byte, exit error) *smartReport {
	var r smartReport
	if err := json.Unmarshal(out, &r); err != nil {
		return &smartReport{failure: "smartctl failed: " + cmp.Or(exit, err).Error()}
	}
	return &r
}

func (r *smartReport) health() health {
	supported := r.Support == nil || r.Support.Available && r.Support.Enabled
	switch {
	case r.NVMe != nil:
		h := r.NVMe.health()
		h.damage = r.damage()
		return h
	case r.Status == nil && len(r.Attributes.Table) == 0, !supported: // a RAID volume passes without any support
		return health{unknown: r.problem()}
	}
	h := health{used: r.wear(), damage: r.damage()}
	for _, a := range r.Attributes.Table {
		switch {
		case a.badSectors() != "" && a.raw() > 0:
			h.failing = cmp.Or(h.failing, fmt.Sprintf("it has %s sectors (%.0f)", a.badSectors(), a.raw()))
		case a.WhenFailed != "now", strings.Contains(a.Name, "Temp"): // a warm disk is not failing
		case a.Flags.Prefailure:
			h.failing = "it will fail soon: attribute " + a.Name + " is at its threshold"
		default:
			h.aged = cmp.Or(h.aged, a.Name)
		}
	}
	const failurePrediction = 0x5d // other additional sense codes of SCSI are warnings, such as of heat
	if s := r.Status; s != nil && !s.Passed && (s.SCSI == nil || s.SCSI.ASC == failurePrediction) {
		h.failing = cmp.Or(h.failing, "it will fail soon")
	}
	return h
}

// powerModeUnknown reports whether smartctl skipped a disk only because the query of its power mode failed. It calls
// that SLEEP mode, but Linux wakes a disk from that for any command.
func (r *smartReport) powerModeUnknown() bool {
	for _, m := range r.Smartctl.Messages {
		if strings.Contains(m.String, "in SLEEP mode") {
			return true
		}
	}
	return false
}

// problem returns why the report has no health data.
func (r *smartReport) problem() string {
	for _, m := range r.Smartctl.Messages {
		if m.Severity == "error" {
			return m.String
		}
	}
	return cmp.Or(r.failure, "it provides no SMART data")
}

// wear returns the percentage of the rated writes that an ATA or SCSI disk has used. The standard endurance indicator
// (ACS-5, section 9.5.10) takes precedence over vendor attributes.
func (r *smartReport) wear() float64 {
	const solidStatePage, enduranceOffset = 7, 8
	for _, page := range r.Statistics.Pages {
		for _, entry := range page.Table {
			if page.Number == solidStatePage && entry.Offset == enduranceOffset && entry.Value != nil {
				return *entry.Value
			}
		}
	}
	used := r.SCSIUsed
	for _, a := range r.Attributes.Table {
		if left := a.lifeLeft(r.Family); left >= 1 { // 0 is not a valid normalized value
			used = max(used, 100-left)
		}
	}
	return used
}

func (n *nvmeLog) health() health {
	const spare, degraded, readOnly, backup = 1 << 0, 1 << 2, 1 << 3, 1 << 4 // bit 1 is heat
	// Many disks report degraded reliability as soon as their rated writes are used. That is wear.
	onlyWorn := n.Used >= 100 && n.MediaErrors == 0
	h := health{used: n.Used}
	switch {
	case n.Warning&readOnly != 0:
		h.failing = "it is read-only"
	case n.Warning&spare != 0:
		h.failing = "few of its spare blocks are left"
	case n.Warning&degraded != 0 && !onlyWorn:
		h.failing = "it is no longer reliable"
	case n.Warning&backup != 0:
		h.failing = "its cache would not survive a power cut"
	}
	return h
}
