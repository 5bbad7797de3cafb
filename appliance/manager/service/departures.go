package service

import (
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/manager/service/ceph"
	"roost/appliance/manager/service/site"
)

// maxRemoved is the number of completed departures that the placement keeps.
const maxRemoved = 32

// stepDepartures advances the removal of hosts.
func stepDepartures(p *api.Placement, f *facts) string {
	if change := trimAddresses(p, f); change != "" {
		return change
	}
	for _, h := range f.Hosts {
		if site.Drains(h) && p.Departure(h.ID) == nil {
			p.Departures = append(p.Departures,
				api.Departure{Host: h.ID, Name: h.Name, State: api.Draining, Since: f.Now})
			return "draining " + h.Name
		}
	}
	for i := range p.Departures {
		d := &p.Departures[i]
		if name := d.Name; d.State == api.Draining && !site.Drains(f.Host(d.Host)) {
			p.Departures = slices.Delete(p.Departures, i, i+1)
			return "the drain of " + name + " is canceled"
		}
		if change := advance(p, f, d); change != "" {
			pruneDepartures(p, f)
			return change
		}
	}
	return pruneDepartures(p, f)
}

// advance moves a departure to its next stage, if the current one is complete.
func advance(p *api.Placement, f *facts, d *api.Departure) string {
	if step, _ := pending(p, f, d); step != "" || d.State == api.Removed {
		return ""
	}
	d.Since = f.Now
	switch d.State {
	case api.Draining:
		d.State = api.Blocklisting
		return d.Name + " is drained"
	case api.Blocklisting:
		d.State = api.Removing
		return "removing " + d.Name + " from the components"
	}
	d.State = api.Removed
	return d.Name + " is removed from the components"
}

// pending returns the work that remains in a departure's stage, or "", and the reason if it cannot continue.
func pending(p *api.Placement, f *facts, d *api.Departure) (step, blocker string) {
	hasCeph := f.RunsCeph(p)
	data := f.Data(p)
	switch d.State {
	case api.Draining:
		return pendingDrain(p, f, f.Host(d.Host))
	case api.Blocklisting:
		if hasCeph && !slices.Contains(data.Blocklisted, d.Host) {
			return "blocklisting its addresses in Ceph", ceph.Blocker(p, f.Facts)
		}
	case api.Removing:
		h := f.Coordinator(p, p.Servers)
		switch {
		case f.Config.Kubernetes != nil && h == nil:
			return "deleting its Kubernetes node", "no host with an API server is online; see roost host list"
		case f.Config.Kubernetes != nil && (h.Kubernetes == nil || !slices.Contains(h.Kubernetes.Removed, d.Host)):
			return "deleting its Kubernetes node", ""
		case hasCeph && !d.KeepDisks && !slices.Contains(data.Removed, d.Host):
			return "purging its OSDs", ceph.Blocker(p, f.Facts)
		}
	}
	return "", ""
}

// pendingDrain is [pending] for a host that is still part of the site.
func pendingDrain(p *api.Placement, f *facts, h *api.Host) (step, blocker string) {
	if !site.Drains(h) {
		return "canceling the drain", ""
	}
	switch roles := rolesOf(p, f, h.ID); {
	case h.Lock.Reset && !h.Lock.ResetArmed:
		step = "passing it the request to erase its disks"
	case h.Administrative != api.Locked:
		step = "evicting its workloads"
		if left := h.Lock.Left; len(left) > 0 && f.Now.Sub(h.Lock.Time) > site.StepTimeout {
			blocker = left[0] + "; roost host lock " + h.Name + " --force deletes its pods"
		}
	case f.HasDisks(h) && p.Founder == "" && !slices.Contains(f.Data(p).Drained, h.ID):
		step = "moving its data to other hosts"
		blocker = ceph.Blocker(p, f.Facts)
		if f.Config.Ceph == nil {
			blocker = "it has OSDs, and Ceph is turned off; enable Ceph with roost site config --edit, " +
				"or run roost host forget " + h.Name + " --keep-disks"
		}
	case h.ID == f.Active:
		step = "handing over to another controller"
	case len(roles) > 0:
		step = "moving its " + strings.Join(roles, ", ") + " to other hosts"
	case f.needed[h.ID] != "":
		step = "leaving the site"
		blocker = f.needed[h.ID]
	default:
		return "", ""
	}
	if !site.Online(h) {
		blocker = fmt.Sprintf("it is offline; power it on, or remove it at once with roost host forget %s", h.Name)
	}
	return step, blocker
}

// rolesOf returns the names of a host's roles in the configured components.
func rolesOf(p *api.Placement, f *facts, host string) (names []string) {
	for _, r := range namedRoles(p, f) {
		if r.configured && r.Has(host) {
			names = append(names, r.name)
		}
	}
	return names
}

// forgotten returns a host that still has a record although its drain is over, or nil. A restore can bring one back.
func forgotten(p *api.Placement, f *site.Facts) *api.Host {
	for _, d := range p.Departures {
		if d.State == api.Draining || d.Host == f.Active {
			continue
		}
		if h := f.Host(d.Host); h != nil && h.Phase != api.Discovered {
			return h
		}
	}
	return nil
}

// trimAddresses takes the addresses that the site or one of its hosts now has off the blocklist.
func trimAddresses(p *api.Placement, f *facts) (change string) {
	if !slices.ContainsFunc(p.Departures, func(d api.Departure) bool { return len(d.Addresses) > 0 }) {
		return ""
	}
	owners := map[string]string{}
	for _, text := range f.Config.SiteAddresses {
		address, _, _ := strings.Cut(text, "/")
		owners[address] = "the site"
	}
	for _, h := range f.Hosts {
		if d := p.Departure(h.ID); site.Admitted(h) && (d == nil || d.State == api.Draining) {
			for _, address := range h.Addresses {
				owners[address] = h.Name
			}
		}
	}
	for i, d := range p.Departures {
		if at := slices.IndexFunc(d.Addresses, func(a string) bool { return owners[a] != "" }); at >= 0 {
			change = fmt.Sprintf("%s has the address %s of the former %s",
				owners[d.Addresses[at]], d.Addresses[at], d.Name)
			p.Departures[i].Addresses = slices.DeleteFunc(slices.Clone(d.Addresses),
				func(a string) bool { return owners[a] != "" })
		}
	}
	return change
}

// pruneDepartures releases the names that other hosts have taken, and drops the oldest completed departures.
func pruneDepartures(p *api.Placement, f *facts) (change string) {
	kept := 0
	for i := len(p.Departures) - 1; i >= 0; i-- {
		d := &p.Departures[i]
		if d.State != api.Removed {
			continue
		}
		if !d.Replaced && f.Named(d.Name) != nil {
			d.Replaced = true
			change = "another host has the name " + d.Name
		}
		kept++
		if kept > maxRemoved {
			change = "the removal of the former " + d.Name + " is no longer recorded"
			p.Departures = slices.Delete(p.Departures, i, i+1)
		}
	}
	return change
}
