package service

import (
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/service/site"
	"roost/appliance/store"
)

// keepUndone is how long the placement keeps an isolation that is undone. Commands to Ceph time out much sooner.
const keepUndone = time.Hour

// FenceApplied reports whether Ceph blocklists the addresses of a fence, or the site has no Ceph. The result changes
// with the placement.
func FenceApplied(tx *store.Tx, f *api.Fence) bool { return applied(store.Placement(tx), f) }

// FenceUndone reports whether no effect of a fence on Ceph or Kubernetes remains. The result changes with the
// placement.
func FenceUndone(tx *store.Tx, f *api.Fence) bool { return undone(store.Placement(tx), f) }

func applied(p *api.Placement, f *api.Fence) bool {
	i := p.Isolation(f.Host)
	return i.InForce() && i.Fence == f.ID && i.State != api.Blocklisting
}

func undone(p *api.Placement, f *api.Fence) bool {
	i := p.Isolation(f.Host)
	return i == nil || i.State == api.Undone
}

// stepIsolations follows the fences. A host's new fence takes over the effects that remain of its previous one.
func stepIsolations(p *api.Placement, f *facts) string {
	for _, fence := range f.fences {
		old := p.Isolation(fence.Host)
		if fence.State != api.FenceProven && fence.State != api.FenceCleared || old != nil && old.Fence == fence.ID {
			continue
		}
		p.Isolations = slices.DeleteFunc(p.Isolations, func(i api.Isolation) bool { return i.Host == fence.Host })
		p.Isolations = append(p.Isolations, api.Isolation{
			Fence: fence.ID, Host: fence.Host, Name: fence.Name, BootID: fence.BootID,
			Addresses: f.unshared(p, fence.Host, fence.Addresses), State: api.Blocklisting, Since: f.Now,
		})
		return "isolating the fenced host " + fence.Name
	}
	for at, i := range p.Isolations {
		if next := nextStage(p, f, i); next != i.State {
			p.Isolations[at].State = next
			p.Isolations[at].Since = f.Now
			return "the isolation of " + i.Name + " is in the stage " + string(next)
		}
		if own := f.unshared(p, i.Host, i.Addresses); i.InForce() && len(own) < len(i.Addresses) {
			p.Isolations[at].Addresses = own
			return "another host has an address of the fenced host " + i.Name
		}
		if i.State == api.Undone && f.Now.Sub(i.Since) > keepUndone && f.fenceState(p, i) == api.FenceReturning {
			p.Isolations = slices.Delete(p.Isolations, at, at+1)
			return "the isolation of " + i.Name + " is no longer recorded"
		}
	}
	return ""
}

// unshared omits the addresses of a fenced host that a working host reports, such as a DHCP lease that has moved. Ceph
// would refuse that host's clients. No report takes a static address off the blocklist.
func (f *facts) unshared(p *api.Placement, host string, addresses []string) []string {
	return slices.DeleteFunc(slices.Clone(addresses), func(a string) bool {
		static := f.Configs[host] != nil && f.Configs[host].Has(a)
		return !static && slices.ContainsFunc(f.Hosts, func(h *api.Host) bool {
			return h.ID != host && site.Online(h) && !p.Isolation(h.ID).InForce() && slices.Contains(h.Addresses, a)
		})
	})
}

// nextStage returns the stage that is due for an isolation.
func nextStage(p *api.Placement, f *facts, i api.Isolation) api.State {
	completedBy := func(role api.Instances) bool {
		return slices.ContainsFunc(role, func(in api.Instance) bool {
			return f.completed[in.Host].Status.Stages[i.Fence] == i.State
		})
	}
	ceph := !f.RunsCeph(p) || completedBy(p.Managers)
	switch fence := f.fenceState(p, i); {
	case i.InForce() && fence == api.FenceReturning:
		return api.Lifting
	case i.State == api.Blocklisting && ceph:
		return api.Blocklisted
	case i.State == api.Blocklisted && fence == api.FenceCleared:
		return api.Evicting
	case i.State == api.Lifting && ceph:
		return api.Untainting
	case i.State == api.Untainting && (f.Config.Kubernetes == nil || completedBy(p.Servers)):
		return api.Undone
	}
	return i.State
}

// fenceState returns the state of an isolation's fence. If the record is gone, as after a restore, the fence holds
// until the host reports another boot, or is forgotten. A backup may have an earlier boot of the host, or none.
func (f *facts) fenceState(p *api.Placement, i api.Isolation) api.State {
	if at := slices.IndexFunc(f.fences, func(fence *api.Fence) bool { return fence.ID == i.Fence }); at >= 0 {
		return f.fences[at].State
	}
	h := f.Host(i.Host)
	restarted := site.Online(h) && h.BootID != i.BootID && h.LastSeen.After(i.Since)
	forgotten := h == nil && (p.Departure(i.Host) != nil || !f.RunsCeph(p))
	if i.InForce() && !restarted && !forgotten {
		return api.FenceProven
	}
	return api.FenceReturning
}
