package console

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
)

// sign is a state as people see it: a shape, a colour and always a word.
type sign struct{ Class, Icon, Word string }

func good(word string) sign  { return sign{"good", "circle-check", word} }
func busy(word string) sign  { return sign{"busy", "circle-play", word} }
func asks(word string) sign  { return sign{"asks", "circle-question-mark", word} }
func quiet(word string) sign { return sign{"quiet", "circle-dashed", word} }

// severe is the sign of a severity.
func severe(s api.Severity, word string) sign {
	icon := map[api.Severity]string{
		api.Critical: "octagon-alert", api.Major: "triangle-alert", api.Minor: "diamond", api.Warning: "info",
	}[s]
	return sign{string(s), cmp.Or(icon, "info"), word}
}

// hostView is a host with what pages say of it.
type hostView struct {
	*api.Host
	Wrong  int         // alarms that stand and are about the host
	Alarms []alarmView // the most severe of them, on the page of the host
}

// State sums up a host in two or three words.
func (h hostView) State() sign {
	s := h.Software
	switch {
	case h.IsFormer():
		return asks("asks to return")
	case h.Phase == api.Discovered:
		return asks("asks to join")
	case h.Phase != api.InService:
		return busy("is being installed")
	case h.Availability == api.Offline && h.isOff():
		return quiet("switched off")
	case h.Availability == api.Offline:
		return severe(api.Major, "offline")
	case s.Trial:
		return busy("tries " + h.Running())
	case s.Wanted != nil && s.Phase.Busy():
		return busy(fmt.Sprintf("updates, %d %%", s.Progress))
	case h.Restart != nil:
		return busy("restarts")
	case h.Availability == api.Starting:
		return busy("starts")
	case h.Availability == api.Failed:
		return severe(api.Major, "failed")
	case h.Administrative == api.Locked:
		return quiet("locked")
	case h.Availability == api.Degraded:
		return severe(api.Minor, "degraded")
	}
	return good(string(h.Availability))
}

// Offline reports whether the host's status is outdated, and it gets no orders.
func (h hostView) Offline() bool { return h.Availability == api.Offline }

// isOff reports whether somebody had the host switch itself off.
func (h hostView) isOff() bool { return h.Restart != nil && h.Restart.Off }

// Refused are the versions that the host does not take again until somebody lets it.
func (h hostView) Refused() (versions []string) {
	for _, f := range h.Software.Failures {
		if !slices.Contains(h.Software.Cleared, f.Release) {
			versions = append(versions, cmp.Or(string(f.Version), "an unknown release"))
		}
	}
	return versions
}

// Running is the release that the host runs.
func (h hostView) Running() string { return version(h.Software.Running) }

func version(r *api.Release) string {
	if r == nil {
		return "no release"
	}
	return strings.TrimSpace(r.Name + " " + string(r.Version))
}

// Used is the share of memory in use, in percent; 0 if it is not known.
func (h hostView) Used() int {
	if h.Vitals == nil || h.Memory <= 0 {
		return 0
	}
	return min(100, int(h.Vitals.Used*100/h.Memory))
}

// Slots are the two places for releases on the host's disk.
func (h hostView) Slots() []slot {
	s := h.Software
	if s.Running == nil {
		return nil
	}
	name, other := "A", "B"
	if s.Slot == "b" {
		name, other = other, name
	}
	runs := slot{name, version(s.Running), good("runs")}
	switch {
	case h.Offline():
		runs.State = quiet("ran last")
	case s.Trial:
		runs.State = busy("is being tried")
	}
	if s.Fallback == nil {
		return []slot{runs, {other, "no release to go back to", quiet("empty")}}
	}
	return []slot{runs, {other, version(s.Fallback), quiet("can be returned to")}}
}

type slot struct {
	Name, Release string
	State         sign
}

// Key is the fingerprint of the host's key, in the groups that its screen shows.
func (h hostView) Key() string {
	digits := h.Fingerprint.Hex()
	var groups []string
	for ; len(digits) >= 8; digits = digits[8:] {
		groups = append(groups, digits[:8])
	}
	return strings.Join(groups, " ")
}

// Wish is what somebody asked of the host that it has not done yet.
func (h hostView) Wish() string {
	asked := func(what, by string, at time.Time) string {
		return fmt.Sprintf(
			"%s asked by %s at %s; the host hears of it with its next report.",
			what,
			person(by),
			moment(at, at),
		)
	}
	switch {
	case h.isOff() && h.Availability == api.Offline:
		return fmt.Sprintf("%s had it switched off. It returns by itself once somebody switches it on.",
			person(h.Restart.By))
	case h.isOff():
		return asked("Shutdown", h.Restart.By, h.Restart.Time)
	case h.Restart != nil:
		return asked("Restart", h.Restart.By, h.Restart.Time)
	case h.Software.Rollback != "":
		return "It was asked to go back to " + version(h.Software.Fallback) + "."
	case h.Lock != nil && h.Administrative != api.Locked:
		return asked("Lock", h.Lock.By, h.Lock.Time)
	case h.Lock != nil && len(h.Lock.Left) > 0:
		return "Locked, but still there: " + join(h.Lock.Left)
	}
	return ""
}

// Hosts are all machines, those that ask to join last.
func (p *page) Hosts() ([]hostView, error) { return once(p, "hosts", p.sortHosts) }

func (p *page) sortHosts() ([]hostView, error) {
	hosts, err := list[*api.Host](p, "/v1/hosts")
	if err != nil {
		return nil, err
	}
	slices.SortFunc(hosts, func(a, b *api.Host) int {
		return cmp.Or(cmp.Compare(asking(a), asking(b)), strings.Compare(a.Name, b.Name))
	})
	alarms, err := p.Overview() // a host is shown without, should they not be there
	out := make([]hostView, 0, len(hosts))
	for _, h := range hosts {
		view := hostView{Host: h}
		if err == nil {
			view.Wrong = alarms.Hosts[h.ID]
		}
		out = append(out, view)
	}
	return out, nil
}

func asking(h *api.Host) int {
	if h.Phase == api.Discovered {
		return 1
	}
	return 0
}

// Host is the one that the page is about.
func (p *page) Host() (hostView, error) {
	h, err := get[api.Host](p, p.one("/v1/hosts/%s", "host"))
	if err != nil {
		return hostView{}, err
	}
	return hostView{Host: h, Alarms: p.alarmsOn(h.Name)}, nil
}

// Health is what the host itself reports as wrong.
func (p *page) Health() (*api.Health, error) {
	return get[api.Health](p, p.one("/v1/hosts/%s/health", "host"))
}

// Inventory is the host's hardware; nil if it has not reported any.
func (p *page) Inventory() (*api.Inventory, error) {
	i, err := get[api.Inventory](p, p.one("/v1/hosts/%s/inventory", "host"))
	if api.NotFound.In(err) {
		return nil, nil
	}
	return i, err
}

// called returns a component's name as people write it.
func called(component string) string {
	name, part, _ := strings.Cut(component, "-")
	known := map[string]string{"kubernetes": "Kubernetes", "ceph": "Ceph", "openstack": "OpenStack"}[name]
	return strings.TrimSpace(cmp.Or(known, name) + " " + part)
}
