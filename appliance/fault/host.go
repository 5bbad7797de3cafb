package fault

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
)

// host finds what the record of one host shows. What an offline host reported last still holds: silence clears nothing.
func (f *findings) host(h *api.Host) {
	entity, fill := "host/"+h.ID, names{"HOST": h.Name}
	add := func(kind, part, text string) *api.Condition {
		return f.add(fromRecords, kind, entity+part, fill, h.Name+": "+text)
	}
	if len(h.Rivals) > 0 {
		add("host-identity-conflict", "", fmt.Sprintf("%d other machines claim its UUID or MAC address", len(h.Rivals)))
	}
	if h.Phase != api.InService {
		f.installation(h)
		return
	}
	f.presence(h)
	if h.Administrative == api.Locked {
		c := add("host-locked-long", "", "it is locked")
		if h.Lock != nil {
			c.Text += " by " + h.Lock.By
			c.Since = h.Lock.Time
		}
	}
	for _, c := range h.Components {
		if kind := notReady(c.Name); c.State == api.Failed && kind != "" && !f.failsWithAnother(h, c) {
			add(kind, "", fmt.Sprintf("%s fails at step %s: %s", c.Name, c.Step, c.Reason)).Since = c.Since
		}
	}
	tells := slices.Contains(h.Supports, api.Alarms) // by itself what it finds
	for _, finding := range h.Findings {
		if !tells {
			f.finding(h, finding)
		}
	}
	if !tells && h.Memory > 0 && h.Vitals != nil && h.Vitals.Used > 0 {
		free := 100 - 100*float64(h.Vitals.Used)/float64(h.Memory)
		f.measure(fromRecords, "memory-short", entity, fill, free,
			fmt.Sprintf("%s: %.0f %% of its memory is available", h.Name, free))
	}
	if h.SecureBoot == "disabled" || h.SecureBoot == "setup" {
		add("secure-boot-off", "", "it started without Secure Boot")
	}
	f.restarts(h)
	f.configuration(h)
	f.software(h)
}

// notReady returns the kind of alarm for a component that fails; empty if there is none.
func notReady(component string) string {
	switch family, _, _ := strings.Cut(component, "-"); family {
	case "kubernetes":
		return "kubernetes-not-ready"
	case "ceph":
		return "ceph-not-ready"
	case "openstack":
		return "openstack-not-ready"
	}
	return ""
}

// presence finds hosts that are away or unhealthy, unless somebody wanted it.
func (f *findings) presence(h *api.Host) {
	entity, fill := "host/"+h.ID, names{"HOST": h.Name}
	switch {
	case h.Restart != nil && h.Restart.Off, h.Availability == api.Offline && isOffOnPurpose(h):
	case h.Availability == api.Offline && isRestarting(h):
		outage(f.add(fromRecords, "host-restart-late", entity, fill, h.Name+": "+h.Reason), h)
	case h.Availability == api.Offline:
		c := f.add(fromRecords, "host-offline", entity, fill, h.Name+": "+cmp.Or(h.Reason, "it does not report"))
		outage(c, h)
		if h.HoldsComponents() && len(h.Components) > 0 { // their control planes run nowhere else
			c.Severity = api.Critical
		}
	case h.Availability != api.Available && f.waitsFor(h) != nil:
	case slices.Contains([]api.State{api.Failed, api.Degraded, api.Starting}, h.Availability) && !f.starts(h):
		f.add(fromRecords, "host-unhealthy", entity, fill, h.Name+": "+cmp.Or(h.Reason, "a health check fails"))
	}
}

// startTime is how long a component may take to start before the health check of its host counts.
const startTime = 15 * time.Minute

// starts reports whether all health checks that a host fails are of components that start, as after each restart. One
// that gets stuck there fails, which is another state.
func (f *findings) starts(h *api.Host) bool {
	waits := false
	for _, finding := range h.Findings {
		if finding.Kind != api.GateFinding {
			continue
		}
		c := h.Component(finding.Name)
		if c == nil || c.State == api.Failed || f.facts.Time.Sub(c.Since).Abs() >= startTime {
			return false
		}
		waits = true
	}
	return waits
}

// isRestarting reports whether a host is away because it was told to restart, or changes its release.
func isRestarting(h *api.Host) bool {
	return h.Restart != nil || h.Software.Switching()
}

// installation finds approved machines that do not get on.
func (f *findings) installation(h *api.Host) {
	entity, fill := "host/"+h.ID, names{"HOST": h.Name}
	switch {
	case h.Phase == api.Approved && h.Approval != nil:
		c := f.add(fromRecords, "host-installation-stuck", entity, fill,
			h.Name+": it was approved and has not begun its installation")
		c.Since = h.Approval.Time
	case (h.Phase == api.Installing || h.Phase == api.Installed) && h.Availability == api.Offline:
		f.add(fromRecords, "host-installation-stuck", entity, fill, h.Name+": "+h.Reason).Since = h.LastSeen
	}
}

// finding finds what a host reported of its units and disks. Failed health checks are in its state.
func (f *findings) finding(h *api.Host, found api.Finding) {
	entity, text := "host/"+h.ID, h.Name+": "+found.Name+": "+found.Problem
	device, isDevice := strings.CutPrefix(found.Name, "/dev/")
	switch {
	case found.Kind == api.UnitFinding:
		f.add(fromRecords, "service-failed", entity+"/service/"+found.Name,
			names{"HOST": h.Name, "SERVICE": found.Name}, text)
	case found.Kind == api.DiskFinding && isDevice:
		f.add(fromRecords, "disk-errors", entity+"/disk/"+device, names{"HOST": h.Name}, text)
	case found.Kind == api.DiskFinding:
		c := f.add(
			fromRecords, "filesystem-full", entity+"/filesystem/"+strings.Trim(found.Name, "/"), names{"HOST": h.Name},
			text,
		)
		if strings.Contains(found.Problem, "95 %") {
			c.Severity = api.Critical
		}
	}
}

// forDebugging is how the names of recipes end that have programs to look closely at a machine with.
const forDebugging = "-debug"

// software finds what is wrong with the releases of a host.
func (f *findings) software(h *api.Host) {
	entity, fill, s := "host/"+h.ID, names{"HOST": h.Name}, &h.Software
	holds := s.Running
	if s.Trial {
		holds = s.Fallback
	}
	for _, failure := range s.Failures {
		if holds != nil && holds.Version.Compare(failure.Version) > 0 {
			continue
		}
		f.add(fromRecords, "release-refused", entity+"/release/"+failure.Release.Hex(), fill,
			fmt.Sprintf("%s: release %s failed: %s", h.Name, failure.Version, failure.Reason)).Since = failure.Time
	}
	if s.Kept != nil && s.Kept.Trouble != "" {
		f.add(fromRecords, "state-copy-failed", entity, fill, h.Name+": "+s.Kept.Trouble).Since = s.Kept.Time
	}
	if s.Running != nil && strings.HasSuffix(s.Running.Name, forDebugging) {
		f.add(fromRecords, "release-for-development", entity, fill, h.Name+": it runs release "+s.Running.Name)
	}
	if s.Phase == api.UpdateCommitted && s.Fallback == nil && !s.Trial {
		f.add(fromRecords, "fallback-missing", entity, fill,
			h.Name+": its other system slot holds nothing that can start")
	}
}
