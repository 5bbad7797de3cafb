package service

import (
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/manager/service/site"
)

// stepServers places the control plane of Kubernetes on every voting controller that has it.
//
// Servers have no quorum of their own, so one that hangs while it joins or leaves delays no other. A server that is
// merely offline stays: the proxies avoid it, and it resumes without the site when it returns.
func stepServers(p *api.Placement, f *facts) string {
	for i := range p.Servers {
		if change := stepServer(p, f, i); change != "" {
			return change
		}
	}
	for _, c := range f.Candidates(p) {
		if !p.Servers.Has(c.ID) && c.Kubernetes != nil && unfitServer(p, f, c.Host) == "" {
			p.Servers = append(p.Servers, c.Instance)
			p.Clustered = true
			return fmt.Sprintf("%s starts a Kubernetes API server", c.Name)
		}
	}
	return ""
}

// stepServer advances the state of the server with index i.
func stepServer(p *api.Placement, f *facts, i int) string {
	in := p.Servers[i]
	h := f.Host(in.Host)
	if h == nil || in.State == api.Leaving && !servesAPI(h) {
		p.Servers = slices.Delete(p.Servers, i, i+1)
		return fmt.Sprintf("%s is no longer a Kubernetes server", in.Name)
	}
	switch why := unfitServer(p, f, h); {
	case why != "" && in.State != api.Leaving && mayLeaveServers(p, f, h):
		p.Servers[i].State = api.Leaving
		p.Servers[i].Since = f.Now
		return fmt.Sprintf("%s stops its Kubernetes control plane, because it %s", in.Name, why)
	case why == "" && in.State == api.Joining && servesAPI(h) && allElect(p, f):
		p.Servers[i].State = api.Joined
		p.Servers[i].Since = f.Now
		return fmt.Sprintf("%s starts the Kubernetes controller manager and scheduler", in.Name)
	}
	return ""
}

func servesAPI(h *api.Host) bool {
	return site.Online(h) && h.Kubernetes != nil && h.Kubernetes.APIServer
}

// withoutKubernetes reports whether a controller is known not to run Kubernetes.
func withoutKubernetes(f *facts, h *api.Host) bool {
	c := f.Configs[h.ID]
	return c != nil && c.Kubernetes == nil || site.Online(h) && h.Kubernetes == nil
}

// unfitServer returns why a host should not be a server, or "". A missing record of its vote is no reason, because the
// records are rebuilt after a restore.
func unfitServer(p *api.Placement, f *facts, h *api.Host) string {
	switch {
	case p.Departure(h.ID) != nil:
		return "leaves the site"
	case withoutKubernetes(f, h):
		return "has no Kubernetes"
	case slices.ContainsFunc(f.Votes, func(v *api.Member) bool { return v.Host == h.ID && v.State != api.Voter }):
		return "has no vote"
	}
	return ""
}

// mayLeaveServers reports whether the cluster can do without a server: another member serves and will stay, or this one
// contributes nothing.
func mayLeaveServers(p *api.Placement, f *facts, h *api.Host) bool {
	if p.Servers.On(h.ID).State == api.Joining || p.Departure(h.ID) != nil && withoutKubernetes(f, h) {
		return true
	}
	return slices.ContainsFunc(p.Servers.Members(), func(in api.Instance) bool {
		other := f.Host(in.Host)
		return servesAPI(other) && unfitServer(p, f, other) == ""
	})
}

// allElect reports whether no member can run a scheduler without leader election. A member that is offline counts only
// if it is the only one: it must have enabled the election before any other was admitted.
func allElect(p *api.Placement, f *facts) bool {
	members := p.Servers.Members()
	return !slices.ContainsFunc(members, func(in api.Instance) bool {
		h := f.Host(in.Host)
		switch {
		case h == nil || h.Kubernetes != nil && h.Kubernetes.LeaderElection:
			return false
		case site.Online(h):
			return h.Kubernetes != nil
		}
		return len(members) == 1
	})
}
