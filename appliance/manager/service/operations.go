package service

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
)

// stepTimeout is the time after which a step that moves no data counts as blocked.
const stepTimeout = 5 * time.Minute

// namedRole is a role with its name for operators.
type namedRole struct {
	api.Instances
	name       string
	configured bool
}

func namedRoles(p *api.Placement, f *facts) []namedRole {
	return []namedRole{
		{p.Servers, "Kubernetes API server", f.config.Kubernetes != nil},
		{p.Monitors, "Ceph monitor", f.config.Ceph != nil},
		{p.Managers, "Ceph manager", f.config.Ceph != nil},
		{p.OpenStack, "OpenStack control plane", f.config.OpenStack != nil},
	}
}

// operations returns those that follow from the placement, and those that hosts report. A host's report of the same
// operation is more precise, and replaces the step.
func operations(p *api.Placement, f *facts) []api.Operation {
	list := slices.Concat(joins(p, f), removals(p, f), moves(p, f), upgrades(p, f), rotations(p, f))
	for _, h := range f.hosts {
		if !online(h) {
			continue
		}
		for _, o := range h.Operations {
			i := slices.IndexFunc(list,
				func(x api.Operation) bool { return x.Kind == o.Kind && x.Subject == o.Subject })
			if i < 0 {
				list = append(list, o)
				continue
			}
			o.Blocker = cmp.Or(o.Blocker, list[i].Blocker)
			list[i] = o
		}
	}
	return list
}

// joins returns an operation for each host that is taking a role.
func joins(p *api.Placement, f *facts) (list []api.Operation) {
	for _, v := range f.members() {
		h := f.host(v.Host)
		if h == nil || !h.Personality.RunsControlPlane() {
			continue
		}
		var names []string
		o := api.Operation{Kind: "join", Subject: h.Name}
		for _, r := range namedRoles(p, f) {
			if in := r.On(h.ID); in != nil && in.State == api.Joining {
				names = append(names, r.name)
				o.Blocker = cmp.Or(o.Blocker, f.overdue(in.Since, "roost host health "+h.Name))
			}
		}
		if len(names) == 0 {
			continue
		}
		o.Step = "starting its " + strings.Join(names, ", ")
		if !online(h) {
			o.Blocker = "it is offline; power it on, or remove it with roost host forget " + h.Name
		}
		list = append(list, o)
	}
	return list
}

// removals returns an operation for each departure that is not complete.
func removals(p *api.Placement, f *facts) (list []api.Operation) {
	for _, d := range p.Departures {
		if d.State == api.Removed {
			continue
		}
		step, blocker := pending(p, f, &d)
		if d.State != api.Draining || slices.Contains(f.data(p).Drained, d.Host) || f.config.Ceph == nil {
			blocker = cmp.Or(blocker, f.overdue(lastProgress(p, &d), "roost alarm list"))
		}
		list = append(list, api.Operation{
			Kind: api.RemoveHost, Subject: d.Name, Step: cmp.Or(step, string(d.State)), Blocker: blocker,
		})
	}
	return list
}

// lastProgress returns the time at which a departure last advanced. During a drain, that includes changes of roles.
func lastProgress(p *api.Placement, d *api.Departure) time.Time {
	last := d.Since
	for _, in := range slices.Concat(p.Servers, p.Monitors, p.Managers) {
		if d.State == api.Draining && in.Since.After(last) {
			last = in.Since
		}
	}
	return last
}

// overdue returns a blocker if a step that began at since has exceeded stepTimeout, and otherwise "".
func (f *facts) overdue(since time.Time, command string) string {
	if f.now.Sub(since) <= stepTimeout {
		return ""
	}
	return fmt.Sprintf("it has not finished since %s; see %s", since.UTC().Format(time.RFC3339), command)
}
