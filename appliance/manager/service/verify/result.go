package verify

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// Limits beyond which a measurement is a warning or a failure.
const (
	fsyncWarning, fsyncFailure           = 10, 250   // ms: etcd's recommendation, and the alarm store-slow
	clockWarning, clockFailure           = 50, 500   // ms: Ceph's limit, and the alarm clock-apart
	latencyWarning, latencyFailure       = 100, 1000 // µs
	throughputWarning, throughputFailure = 500, 100  // Mbit/s: half of 1 Gbit/s, and more than Fast Ethernet carries
)

func passed(check, detail string) api.CheckResult {
	return api.CheckResult{Check: check, Status: api.CheckPassed, Detail: detail}
}

func skipped(check, reason string) api.CheckResult {
	return api.CheckResult{Check: check, Status: api.CheckSkipped, Detail: reason}
}

func warning(check, detail, remedy string) api.CheckResult {
	return api.CheckResult{Check: check, Status: api.CheckWarning, Detail: detail, Remedy: remedy}
}

func failed(check, detail, remedy string) api.CheckResult {
	return api.CheckResult{Check: check, Status: api.CheckFailed, Detail: detail, Remedy: remedy}
}

// measurement describes a check that has a value.
type measurement struct {
	check, unit  string
	detail       string // follows the value and its unit
	remedy       string
	warns, fails bool
}

func (m measurement) judge(out outcome) api.CheckResult {
	switch {
	case out.Skipped != "":
		return skipped(m.check, out.Skipped)
	case out.Error != "":
		return failed(m.check, out.Error, m.remedy)
	}
	value := math.Round(out.Value*10) / 10
	r := passed(m.check, strings.TrimSpace(fmt.Sprintf("%.10g %s %s", value, m.unit, m.detail)))
	r.Value = &value
	r.Unit = m.unit
	if m.fails {
		r.Status = api.CheckFailed
		r.Remedy = m.remedy
	} else if m.warns {
		r.Status = api.CheckWarning
		r.Remedy = m.remedy
	}
	return r
}

func judgeFirmware(s *subject) api.CheckResult {
	const check = "firmware"
	if text := s.alarms["firmware-missing"]; text != "" {
		return failed(check, text, "Add the file to the release: roost alarm explain firmware-missing has the steps.")
	}
	f := s.inventory.Firmware
	detail := strings.Join(strings.Fields(f.Vendor+" "+f.Version+" "+f.Date), " ")
	detail = cmp.Or(detail, "unknown version") + ", Secure Boot " + cmp.Or(f.SecureBoot, "unknown")
	if f.SecureBoot == "unsupported" {
		return warning(check, detail, "Secure Boot needs UEFI firmware that supports it; check the boot mode.")
	}
	if f.SecureBoot != "enabled" {
		return warning(check, detail, "Enroll the release's certificate in the firmware, and enable Secure Boot.")
	}
	return passed(check, detail)
}

func judgeKVM(s *subject, out outcome) api.CheckResult {
	switch {
	case out.Error == "":
		return passed(kindKVM, "it can create a VM")
	case !s.Cloud().Hypervisor:
		return skipped(kindKVM, "it has no KVM, and is no hypervisor")
	}
	return failed(kindKVM, out.Error, "Enable VT-x or AMD-V in the firmware. Without KVM, VMs are emulated.")
}

func judgeIOMMU(s *subject) api.CheckResult {
	const check = "iommu"
	groups := map[string]bool{}
	for _, d := range s.inventory.PCI {
		groups[d.Group] = true
	}
	delete(groups, "")
	switch {
	case len(groups) > 0:
		return passed(check, fmt.Sprintf("%d groups", len(groups)))
	case !slices.ContainsFunc(s.config.Devices, spec.Device.VFIO):
		return skipped(check, "it has no IOMMU, and no device needs one")
	}
	return failed(check, "it has no IOMMU, which its devices need", "Enable VT-d or AMD-Vi in the firmware.")
}

const watchdogRemedy = "Enable the watchdog timer in the firmware. Without it, only a BMC can fence the host."

func judgeWatchdog(s *subject, out outcome) api.CheckResult {
	switch {
	case out.Error != "":
		return failed(kindWatchdog, out.Error, watchdogRemedy)
	case s.guard != nil && s.guard.UnarmedCode == api.CodeNoWatchdog:
		return failed(kindWatchdog, s.guard.Unarmed, watchdogRemedy)
	}
	return passed(kindWatchdog, strings.TrimSpace(out.Text+" present; only a drill shows that it resets"))
}

func judgeBMC(s *subject, b *api.BMC, err error) api.CheckResult {
	const check = "bmc"
	remedy := "Correct the BMC's network or account, and run roost host bmc " + s.Name + " --check."
	switch {
	case api.NotFound.In(err):
		return warning(check, "none is registered", "Register the BMC, so that the site can fence by power: "+
			"see roost host bmc --help.")
	case err != nil:
		return failed(check, err.Error(), remedy)
	case b.State != api.BMCOK:
		return failed(check, cmp.Or(b.Problem, string(b.State)), remedy)
	case b.Power == api.PowerOff:
		return failed(check, "it reports the running host as off", remedy)
	}
	return passed(check, "it responds, and identifies this host")
}

func judgeClock(s *subject, offset, uncertainty time.Duration) api.CheckResult {
	certain := (offset.Abs() - uncertainty).Milliseconds()
	m := measurement{
		check: kindClock, unit: "ms", remedy: "Correct the time servers (ntp) with roost site config --edit.",
		detail: fmt.Sprintf("from the active controller, +/- %.1f ms", uncertainty.Seconds()*1e3),
		warns:  certain > clockWarning || uncertainty.Milliseconds() > clockFailure, fails: certain > clockFailure,
	}
	if text := cmp.Or(s.alarms["clock-unsynchronised"], s.alarms["clock-source-lost"]); text != "" {
		m.detail += "; " + text
		m.warns = true
	}
	return m.judge(outcome{Value: offset.Seconds() * 1e3})
}

func judgeFsync(out outcome) api.CheckResult {
	return measurement{
		check: kindFsync, unit: "ms", detail: "at the 99th percentile",
		remedy: "Check the system disk with roost host disks. Use an SSD with power-loss protection.",
		warns:  out.Value > fsyncWarning, fails: out.Value > fsyncFailure,
	}.judge(out)
}

func judgeLatency(out outcome) api.CheckResult {
	if out.Code == codeNotIsolated {
		return failed(kindLatency, out.Error, "Restart the host. If that does not help, see roost alarm list.")
	}
	return measurement{
		check: kindLatency, unit: "us", detail: "at worst, in " + out.Text,
		remedy: "Select the firmware's low-latency profile, and turn off deep C-states and sources of SMIs.",
		warns:  out.Value > latencyWarning, fails: out.Value > latencyFailure,
	}.judge(out)
}

const blockedRemedy = "Check the cables and VLANs, and allow TCP and UDP port 7446 between hosts."

func judgeMTU(out outcome, want int) api.CheckResult {
	m := measurement{check: kindMTU, unit: "bytes", remedy: blockedRemedy}
	if out.Error == "" && int(out.Value) < want {
		m.fails = true
		m.detail = fmt.Sprintf("arrive, but the link's MTU is %d", want)
		m.remedy = "Give all hosts of the subnet the same MTU, and their switch ports at least that."
	}
	return m.judge(out)
}

func judgeThroughput(out outcome) api.CheckResult {
	m := measurement{
		check: kindThroughput, unit: "Mbit/s", remedy: blockedRemedy,
		warns: out.Value < throughputWarning, fails: out.Value < throughputFailure,
	}
	out.Value = math.Round(out.Value)
	if out.Error == "" {
		m.remedy = "Check the MTU, the speed in roost host links, and the switch ports for errors and other traffic."
	}
	return m.judge(out)
}

func judgeVolume(out outcome, pool string) api.CheckResult {
	return measurement{
		check: kindVolume, unit: "s", remedy: "Repair Ceph: roost site status and roost alarm list show the cause.",
		detail: fmt.Sprintf("to write, read and remove %d MiB in the pool %s", volumeSize>>20, pool),
	}.judge(out)
}
