package service

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/service/ceph"
	"roost/appliance/manager/service/site"
)

// namedRole is a role with its name for operators.
type namedRole struct {
	api.Instances
	name       string
	configured bool
}

func namedRoles(p *api.Placement, f *facts) []namedRole {
	return []namedRole{
		{p.Servers, "Kubernetes API server", f.Config.Kubernetes != nil},
		{p.Monitors, "Ceph monitor", f.Config.Ceph != nil},
		{p.Managers, "Ceph manager", f.Config.Ceph != nil},
		{p.OpenStack, "OpenStack control plane", f.Config.OpenStack != nil},
	}
}

// operations returns those that follow from the placement, and those that hosts report. A host's report of the same
// operation is more precise, and replaces the step.
func operations(p *api.Placement, f *facts) []api.Operation {
	list := slices.Concat(joins(p, f), removals(p, f), moves(p, f), ceph.Upgrades(p, f.Facts), rotations(p, f))
	for _, h := range f.Hosts {
		if !site.Online(h) {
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
	for _, v := range f.Members() {
		h := f.Host(v.Host)
		if h == nil || !h.Personality.RunsControlPlane() {
			continue
		}
		var names []string
		o := api.Operation{Kind: "join", Subject: h.Name}
		for _, r := range namedRoles(p, f) {
			if in := r.On(h.ID); in != nil && in.State == api.Joining {
				names = append(names, r.name)
				o.Blocker = cmp.Or(o.Blocker, f.Overdue(in.Since, "roost host health "+h.Name))
			}
		}
		if len(names) == 0 {
			continue
		}
		o.Step = "starting its " + strings.Join(names, ", ")
		if !site.Online(h) {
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
		if d.State != api.Draining || slices.Contains(f.Data(p).Drained, d.Host) || f.Config.Ceph == nil {
			blocker = cmp.Or(blocker, f.Overdue(lastProgress(p, &d), "roost alarm list"))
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
