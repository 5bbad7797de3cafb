package probe

import (
	"context"
	"fmt"
	"slices"
	"time"

	"roost/appliance/api"
)

// health is a disk's report on its own condition.
type health struct {
	failing string  // why it is failing; empty if it is not
	used    float64 // percent of its rated writes; 0 if unknown
	aged    string  // name of a usage attribute that is at its threshold
	unknown string  // why the health cannot be read; empty if it can

	damage map[string]float64 // lifetime counters of media damage
}

// healthProbe checks the health of disks.
type healthProbe struct {
	probes  *Probes
	extCSD  func(device string) ([]byte, error)
	reports boundedCall[*smartReport]
	cards   boundedCall[health]

	last    map[part]health // results of the previous check
	standby map[part]int    // consecutive checks that found a disk in standby
}

const (
	healthInterval = 10 * time.Minute
	healthTimeout  = 30 * time.Second // timeout for one disk

	// A disk in standby is woken by the first check, and then once a day.
	standbyChecks = int(day / healthInterval)
)

func (l *healthProbe) check(ctx context.Context, f *result) {
	hardware, err := l.probes.Hardware()
	if err != nil {
		f.inconclusive = true
		return
	}
	// Most disks of a VM are emulated, and the hypervisor monitors the real ones.
	virtual := slices.Contains(hardware.CPU.Flags, "hypervisor")
	next := map[part]health{}
	for _, c := range l.checkDisks(ctx, f) {
		if last := l.last[c.id]; c.unknown != "" { // a failing disk that stops responding is still failing
			c.failing = last.failing
			c.used = last.used
			c.aged = last.aged
			c.damage = last.damage
		}
		next[c.id] = c.health
		if virtual {
			c.unknown = ""
		}
		f.health(&c.disk, c.health)
	}
	l.last = next
}

// checkedDisk is a disk with its health.
type checkedDisk struct {
	disk
	health
}

// checkDisks reads the health of all local disks. The disks behind a RAID controller replace its volumes.
func (l *healthProbe) checkDisks(ctx context.Context, f *result) (out []checkedDisk) {
	t := tree(l.probes.Root)
	all := l.probes.disks()
	members := map[raidController][]checkedDisk{}
	for _, d := range all {
		if d.removable || d.Remote() || slices.Contains([]string{"virtio", "xen", "pmem"}, d.Bus) {
			continue
		}
		switch controller, isVolume := t.raidController(d); {
		case d.Bus == "mmc":
			out = append(out, checkedDisk{d, l.card(ctx, d)})
		case !t.exists(smartctlPath):
			out = append(out, checkedDisk{d, health{unknown: noSmartctl}})
		case !isVolume:
			out = append(out, checkedDisk{d, l.smart(ctx, d)})
		default:
			if _, done := members[controller]; !done {
				members[controller] = l.members(ctx, controller, d, all)
				out = append(out, members[controller]...)
				f.lostMembers(controller, &d, len(members[controller]))
			}
			if len(members[controller]) == 0 {
				out = append(out, checkedDisk{d, health{unknown: "no disk behind its RAID controller responds"}})
			}
		}
	}
	return out
}

// smart reads the health of a disk that smartctl reaches directly or through a USB bridge.
func (l *healthProbe) smart(ctx context.Context, d disk) health {
	if l.standby == nil {
		l.standby = map[part]int{}
	}
	last, checked := l.last[d.id]
	var options []string
	if checked && l.standby[d.id] < standbyChecks {
		options = []string{skipStandby}
	}
	report := l.query(ctx, d.Path, options...)
	if report.Smartctl.ExitStatus == standbyStatus {
		if !report.powerModeUnknown() {
			l.standby[d.id]++
			return last
		}
		report = l.query(ctx, d.Path)
	}
	delete(l.standby, d.id)
	return report.health()
}

// health adds the conditions of one disk.
func (f *result) health(d *disk, h health) {
	if h.failing != "" {
		f.add("disk-failing", d.id, "disk "+d.String()+" reports that "+h.failing)
	}
	f.damage(d, h.damage)
	before := len(f.conditions)
	f.measure("disk-worn", d.id, h.used, 1, func(shown float64) string {
		return fmt.Sprintf("%.0f %% of the rated writes of disk %s are used", shown, d)
	})
	if h.aged != "" && len(f.conditions) == before {
		f.add("disk-worn", d.id, "attribute "+h.aged+" of disk "+d.String()+" is at its threshold").Severity = api.Minor
	}
	if h.unknown != "" {
		f.add("disk-health-unknown", d.id, "the health of disk "+d.String()+" is unknown: "+h.unknown)
	}
}
