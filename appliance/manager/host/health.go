package host

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
)

// Health returns the problems of a host, the most severe first, each with its next step. alarms are those on the host
// and its parts. If the host's record has details for an alarm, they replace the alarm in the list.
func Health(h *api.Host, alarms []*api.Alarm) *api.Health {
	alarms = slices.DeleteFunc(slices.Clone(alarms), func(a *api.Alarm) bool { return a.State == api.Cleared })
	out := &api.Health{Host: h.Name, Availability: h.Availability, Findings: []api.Finding{}}
	detailed := map[string]bool{}
	for _, d := range details(h) {
		at := slices.IndexFunc(alarms, func(a *api.Alarm) bool { return slices.Contains(d.kinds, a.Kind) })
		if at >= 0 {
			d.Alarm = alarms[at].ID
			d.Severity = alarms[at].Severity
			detailed[alarms[at].Kind] = true
			if a := alarms[at]; a.CustomRemedy != "" { // it is more specific than the record
				d.Problem = strings.TrimPrefix(a.Text, h.Name+": ")
				d.Next = a.Next
			}
			d.Problem += pendingSuffix(alarms[at])
		}
		out.Findings = append(out.Findings, d.Finding)
	}
	if len(out.Findings) == 0 && h.Reason != "" {
		f := api.Finding{Kind: api.HostFinding, Name: h.Name, Problem: h.Reason}
		if h.Phase == api.InService && h.Availability != api.Available {
			f.Next = logs(h, "--priority warning")
		}
		out.Findings = append(out.Findings, f)
	}
	for _, a := range alarms {
		if !detailed[a.Kind] {
			out.Findings = append(out.Findings, findingOf(h, a))
		}
	}
	slices.SortStableFunc(out.Findings, func(a, b api.Finding) int { return b.Severity.Rank() - a.Severity.Rank() })
	return out
}

// pendingSuffix marks the problem of an alarm that is not active yet, and so is missing from roost alarm list.
func pendingSuffix(a *api.Alarm) string {
	if a.State == api.Pending {
		return " (alarm pending)"
	}
	return ""
}

// findingOf returns an alarm as a finding.
func findingOf(h *api.Host, a *api.Alarm) api.Finding {
	f := api.Finding{
		Kind: api.HostFinding, Name: h.Name, Alarm: a.ID, Severity: a.Severity,
		Problem: a.Label() + ": " + strings.TrimPrefix(a.Text, h.Name+": "), Next: cmp.Or(a.Next, a.CustomRemedy),
	}
	if f.Next == "" || f.Next == "roost host health "+h.Name {
		f.Next = "roost alarm explain " + a.Kind
	}
	f.Problem += pendingSuffix(a)
	if !a.QuietSince.IsZero() {
		f.Problem += " (no longer observed)"
	}
	switch part, name, _ := strings.Cut(strings.TrimPrefix(a.Entity, a.Root()+"/"), "/"); part {
	case "service":
		f.Kind = api.UnitFinding
		f.Name = name
	case "disk":
		f.Kind = api.DiskFinding
		f.Name = name
		for _, reported := range h.Findings { // these have the path of the device
			if reported.Kind == api.DiskFinding && a.Text == h.Name+": "+reported.Problem {
				f.Name = reported.Name
			}
		}
	case "filesystem":
		f.Kind = api.DiskFinding
		f.Name = "/" + name
	case "component":
		f.Kind = api.ComponentFinding
		f.Name = name
	}
	return f
}

// detail is a finding from the host's record, with the alarm kinds that it can replace.
type detail struct {
	api.Finding
	kinds []string
}

func details(h *api.Host) (out []detail) {
	add := func(kind, name, problem, next string, kinds ...string) {
		out = append(out, detail{api.Finding{Kind: kind, Name: name, Problem: problem, Next: next}, kinds})
	}
	if h.Availability == api.Offline {
		next := "check its power and network; it rejoins automatically"
		if isOff(h) {
			next = "roost host power " + h.Name + " on"
		}
		add(api.HostFinding, h.Name, h.Reason, next, "host-offline", "host-restart-late")
		return out // the remainder of the record is outdated
	}
	for _, c := range h.Components {
		if c.State == api.Ready {
			continue
		}
		next := "wait, it is starting"
		if c.State == api.Failed {
			next = logs(h, "--component "+c.Family())
		}
		problem := fmt.Sprintf("%s at step %s: %s", c.State, c.Step, c.Reason)
		add(api.ComponentFinding, c.Name, strings.TrimSuffix(problem, ": "), next, api.Describe(c.Name).Alarm)
	}
	for _, f := range h.Findings {
		if f.Kind == api.GateFinding && h.Component(f.Name) == nil { // the gate of a component repeats its state
			add(f.Kind, f.Name, f.Problem, logs(h, "--priority warning"), "host-unhealthy")
		}
	}
	for _, f := range h.Software.Failures {
		add(api.ReleaseFinding, string(f.Version), f.Reason, "roost host clear "+h.Name+" allows a retry",
			"release-refused")
	}
	if h.Software.Error != "" {
		add(api.ReleaseFinding, string(h.Software.Phase), h.Software.Error, "roost update status")
	}
	if len(h.Conflicts) > 0 {
		add(api.HostFinding, h.Name, "other machines claim its UUID or MAC address: "+strings.Join(h.Conflicts, ", "),
			"compare fingerprints in roost host list -o wide, and forget the wrong one", "host-identity-conflict")
	}
	return out
}

func logs(h *api.Host, filter string) string { return "roost host logs " + h.Name + " " + filter }
