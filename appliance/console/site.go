package console

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
)

// alarmView is an alarm with what pages say of it.
type alarmView struct {
	*api.Alarm
	Follow int // alarms that follow from it
}

// Sign is that of its severity.
func (a alarmView) Sign() sign { return severe(a.Severity, string(a.Severity)) }

// Update is the one that runs or waits for a decision; nil if none does.
func (p *page) Update() (*updateView, error) {
	u, err := get[api.Update](p, "/v1/updates/latest")
	switch {
	case api.NotFound.In(err):
		return nil, nil
	case err != nil:
		return nil, err
	case u.State == api.Done:
		return nil, nil
	}
	return &updateView{u}, nil
}

// updateView is an update with what pages say of it.
type updateView struct{ *api.Update }

// Stopped reports whether the update waits for a decision because a host failed.
func (u updateView) Stopped() bool { return u.State == api.Paused && u.PausedBy == "" }

// Done is the number of hosts that are through.
func (u updateView) Done() (n int) {
	for _, h := range u.Hosts {
		if h.State == "done" {
			n++
		}
	}
	return n
}

// Now is what happens at this moment.
func (u updateView) Now() string {
	var parts []string
	for _, h := range u.Hosts {
		if h.State == "running" {
			parts = append(parts, strings.TrimSpace(h.Name+" "+phase(h.Phase, h.Progress)))
		}
	}
	return strings.Join(parts, ", ")
}

// needs is what a person should look at, on the Site page.
type needs struct {
	Verdict         sign
	Urgent          []alarmView // the first of those that are critical, or major and not acknowledged
	Pressing, Later int         // how many alarms there are in all
	Joining         []hostView
	Stopped         *updateView
}

// Needs says whether all is well, and if not, what needs a person.
func (p *page) Needs() (*needs, error) {
	alarms, err := p.Overview()
	if err != nil {
		return nil, err
	}
	hosts, err := p.Hosts()
	if err != nil {
		return nil, err
	}
	update, err := p.Update()
	if err != nil {
		return nil, err
	}
	out := &needs{Pressing: alarms.Urgent + alarms.AcknowledgedCritical}
	out.Later = -out.Pressing
	for _, n := range alarms.Standing {
		out.Later += n
	}
	for _, a := range views(alarms) {
		urgent := a.Severity == api.Critical || a.Severity == api.Major && a.Acknowledged == nil
		if urgent && len(out.Urgent) < fewAlarms {
			out.Urgent = append(out.Urgent, a)
		}
	}
	ailing := ""
	for _, h := range hosts {
		switch {
		case h.Phase == api.Discovered:
			out.Joining = append(out.Joining, h)
		case h.Phase == api.InService && (h.Availability == api.Offline || h.Availability == api.Failed):
			if ailing = h.Name + " is " + string(h.Availability) + "."; h.isOff() {
				ailing = h.Name + " is switched off."
			}
		}
	}
	if update != nil && update.Stopped() {
		out.Stopped = update
	}
	n := alarms.Urgent + len(out.Joining)
	if out.Stopped != nil {
		n++
	}
	task := plural(n, "thing") + " need you."
	if n == 1 {
		task = "1 thing needs you."
	}
	switch critical := alarms.Standing[api.Critical]; {
	case alarms.Service && n == 0: // somebody is on it
		out.Verdict = severe(api.Critical, "Users notice a fault.")
	case alarms.Service:
		out.Verdict = severe(api.Critical, "Users notice a fault. "+task)
	case critical > 0 && n == 0:
		out.Verdict = severe(api.Critical, plural(critical, "critical alarm")+", acknowledged.")
	case critical > 0:
		out.Verdict = severe(api.Critical, plural(critical, "critical alarm")+". "+task)
	case n > 0:
		out.Verdict = asks("Services run. " + task)
	case ailing != "": // no alarm counts it yet
		out.Verdict = severe(api.Minor, ailing)
	case out.Later > 0:
		out.Verdict = good("Services run. Nothing is urgent.")
	default:
		out.Verdict = good("All is well.")
	}
	return out, nil
}

// The Site page shows so many of each.
const (
	fewAlarms = 5
	fewHosts  = 12
)

// Few are the hosts for the Site page: where there are many, those that are not well come first.
func (p *page) Few() ([]hostView, error) {
	hosts, err := p.Hosts()
	if err != nil || len(hosts) <= fewHosts {
		return hosts, err
	}
	hosts = slices.Clone(hosts)
	slices.SortStableFunc(hosts, func(a, b hostView) int { return cmp.Compare(urgency(a), urgency(b)) })
	return hosts[:fewHosts], nil
}

// urgency is small for what a person should look at first.
func urgency(h hostView) int {
	order := []string{"critical", "major", "asks", "minor", "busy", "quiet"}
	if i := slices.Index(order, h.State().Class); i >= 0 {
		return i
	}
	return len(order)
}

// firstSteps are for who has just made a site.
func firstSteps() []way {
	return []way{
		{What: "Add a machine: let it start from the network. It appears here within 2 minutes, and asks to join."},
		{
			What: "Have alarms sent to you, for nobody looks at this page at night.",
			Run:  "roost receiver add on-call webhook https://alarms.example.org/roost --secret-file key",
		},
		{What: "Keep a backup in another place.", Run: "roost site backup {site}.backup"},
	}
}

// Steps are what to do next on a site of a day and of one host; none later.
func (p *page) Steps() (steps []way) {
	hosts, err := p.Hosts()
	if err != nil || len(hosts) > 1 || len(hosts) == 1 && p.now.Sub(hosts[0].FirstSeen) > 24*time.Hour {
		return nil
	}
	for _, s := range firstSteps() {
		s.Run = strings.ReplaceAll(s.Run, "{site}", cmp.Or(p.SiteName(), "site"))
		steps = append(steps, s)
	}
	return steps
}
