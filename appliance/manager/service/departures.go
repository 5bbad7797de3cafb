package service

import (
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
)

// maxRemoved is the number of completed departures that the placement keeps.
const maxRemoved = 32

// stepDepartures advances the removal of hosts.
func stepDepartures(p *api.Placement, f *facts) string {
	if change := trimAddresses(p, f); change != "" {
		return change
	}
	for _, h := range f.hosts {
		if drains(h) && p.Departure(h.ID) == nil {
			p.Departures = append(p.Departures,
				api.Departure{Host: h.ID, Name: h.Name, State: api.Draining, Since: f.now})
			return "draining " + h.Name
		}
	}
	for i := range p.Departures {
		d := &p.Departures[i]
		if name := d.Name; d.State == api.Draining && !drains(f.host(d.Host)) {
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

// drains reports whether an operator has requested to drain and forget a host, which may be nil.
func drains(h *api.Host) bool {
	return h != nil && h.Phase == api.InService && h.Lock != nil && h.Lock.Forget
}

// advance moves a departure to its next stage, if the current one is complete.
func advance(p *api.Placement, f *facts, d *api.Departure) string {
	if step, _ := pending(p, f, d); step != "" || d.State == api.Removed {
		return ""
	}
	d.Since = f.now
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
	ceph, data := f.runsCeph(p), f.data(p)
	switch d.State {
	case api.Draining:
		return pendingDrain(p, f, f.host(d.Host))
	case api.Blocklisting:
		if ceph && !slices.Contains(data.Blocklisted, d.Host) {
			return "blocklisting its addresses in Ceph", cephBlocker(p, f)
		}
	case api.Removing:
		h := f.coordinator(p, p.Servers)
		switch {
		case f.config.Kubernetes != nil && h == nil:
			return "deleting its Kubernetes node", "no host with an API server is online; see roost host list"
		case f.config.Kubernetes != nil && (h.Kubernetes == nil || !slices.Contains(h.Kubernetes.Removed, d.Host)):
			return "deleting its Kubernetes node", ""
		case ceph && !d.KeepDisks && !slices.Contains(data.Removed, d.Host):
			return "purging its OSDs", cephBlocker(p, f)
		}
	}
	return "", ""
}

// pendingDrain is [pending] for a host that is still part of the site.
func pendingDrain(p *api.Placement, f *facts, h *api.Host) (step, blocker string) {
	if !drains(h) {
		return "canceling the drain", ""
	}
	switch roles := rolesOf(p, f, h.ID); {
	case h.Lock.Reset && !h.Lock.ResetArmed:
		step = "passing it the request to erase its disks"
	case h.Administrative != api.Locked:
		step = "evicting its workloads"
		if left := h.Lock.Left; len(left) > 0 && f.now.Sub(h.Lock.Time) > stepTimeout {
			blocker = left[0] + "; roost host lock " + h.Name + " --force deletes its pods"
		}
	case f.hasDisks(h) && p.Founder == "" && !slices.Contains(f.data(p).Drained, h.ID):
		step, blocker = "moving its data to other hosts", cephBlocker(p, f)
		if f.config.Ceph == nil {
			blocker = "it has OSDs, and Ceph is turned off; enable Ceph with roost site config --edit, " +
				"or run roost host forget " + h.Name + " --keep-disks"
		}
	case h.ID == f.active:
		step = "handing over to another controller"
	case len(roles) > 0:
		step = "moving its " + strings.Join(roles, ", ") + " to other hosts"
	case f.needed[h.ID] != "":
		step, blocker = "leaving the site", f.needed[h.ID]
	default:
		return "", ""
	}
	if !online(h) {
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

// cephBlocker returns the reason why no host can change the Ceph cluster, or "".
func cephBlocker(p *api.Placement, f *facts) string {
	quorum := slices.ContainsFunc(f.hosts, func(h *api.Host) bool {
		return online(h) && h.Monitor != nil && h.Monitor.InQuorum
	})
	switch {
	case !quorum:
		return "Ceph's monitors have no quorum; power their hosts on, or run roost ceph rebuild if they are lost"
	case f.coordinator(p, p.Managers) == nil:
		return "the host that coordinates Ceph is offline; see roost host list"
	}
	return ""
}

// forgotten returns a host that still has a record although its drain is over, or nil. A restore can bring one back.
func (f *facts) forgotten(p *api.Placement) *api.Host {
	for _, d := range p.Departures {
		if d.State == api.Draining || d.Host == f.active {
			continue
		}
		if h := f.host(d.Host); h != nil && h.Phase != api.Discovered {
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
	for _, text := range f.config.SiteAddresses {
		address, _, _ := strings.Cut(text, "/")
		owners[address] = "the site"
	}
	for _, h := range f.hosts {
		if d := p.Departure(h.ID); admitted(h) && (d == nil || d.State == api.Draining) {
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
		if !d.Replaced && f.named(d.Name) != nil {
			d.Replaced, change = true, "another host has the name "+d.Name
		}
		if kept++; kept > maxRemoved {
			change = "the removal of the former " + d.Name + " is no longer recorded"
			p.Departures = slices.Delete(p.Departures, i, i+1)
		}
	}
	return change
}
