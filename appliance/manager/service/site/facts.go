// Package site has the state of a site from which the placement is decided: its hosts, their configurations, and the
// members of its store. It does no I/O.
package site

import (
	"fmt"
	"net/url"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// Facts are the inputs of a decision. They must not be modified.
type Facts struct {
	Now     time.Time
	Active  string       // host ID of the active controller
	URL     string       // its API URL
	Config  *spec.Config // the site's configuration of components
	Hosts   []*api.Host
	Votes   []*api.Member           // members of the store; empty on a site that has always had one controller
	Configs map[string]*spec.Config // configurations by host ID, or nil; without subnets, only the members'

	Rollout  bool // an update is running
	CephKeys bool // the site has issued keys of Ceph; set only while there is a founder or no placement
}

// Host returns a host's record, or nil if it is not part of the site.
func (f *Facts) Host(id string) *api.Host {
	if i := slices.IndexFunc(f.Hosts, func(h *api.Host) bool { return h.ID == id }); i >= 0 {
		return f.Hosts[i]
	}
	return nil
}

// Online reports whether a host is in service and sends heartbeats.
func Online(h *api.Host) bool {
	return h != nil && h.Phase == api.InService && h.Availability != api.Offline
}

// Named returns the approved host with a name, or nil. A host that waits for readmission counts.
func (f *Facts) Named(name string) *api.Host {
	if i := slices.IndexFunc(f.Hosts, func(h *api.Host) bool { return h.Name == name && Admitted(h) }); i >= 0 {
		return f.Hosts[i]
	}
	return nil
}

// Admitted reports whether a host is approved, or waits for its readmission.
func Admitted(h *api.Host) bool { return h.Phase != api.Discovered || h.IsFormer() }

// Drains reports whether an operator has requested to drain and forget a host, which may be nil.
func Drains(h *api.Host) bool {
	return h != nil && h.Phase == api.InService && h.Lock != nil && h.Lock.Forget
}

// Coordinator returns the host that runs the cluster-wide tasks of a role, or nil if it is not online.
func (f *Facts) Coordinator(p *api.Placement, role api.Instances) *api.Host {
	for _, in := range role {
		if h := f.Host(in.Host); p.Coordinates(role, in.Host) && Online(h) {
			return h
		}
	}
	return nil
}

// Members returns the members of the store. Without records, the active controller is the only voter.
func (f *Facts) Members() []*api.Member {
	if len(f.Votes) > 0 {
		return f.Votes
	}
	return []*api.Member{{Host: f.Active, Peer: f.URL, State: api.Voter}}
}

// Instance returns an instance on a host, in the state member. Only members of the store have a known address.
func (f *Facts) Instance(h *api.Host) (in api.Instance, found bool) {
	for _, v := range f.Members() {
		if peer, err := url.Parse(v.Peer); v.Host == h.ID && err == nil && peer.Hostname() != "" {
			in = api.Instance{Host: h.ID, Name: h.Name, Address: peer.Hostname(), State: api.Joined, Since: f.Now}
			return in, true
		}
	}
	return in, false
}

// FirstInstance returns an instance on the first controller, unless that is leaving or has left.
func (f *Facts) FirstInstance(p *api.Placement) (in api.Instance, found bool) {
	if h := api.FirstController(f.Hosts); h != nil && p.Departure(h.ID) == nil {
		return f.Instance(h)
	}
	return in, false
}

// Heir returns an instance for a role that no host has: on the first controller, or else on the active one, which sets
// Clustered.
func (f *Facts) Heir(p *api.Placement) (in api.Instance, found bool) {
	in, found = f.FirstInstance(p)
	if found && (!p.Clustered || Online(f.Host(in.Host))) {
		return in, true
	}
	h := f.Host(f.Active)
	if h == nil || p.Departure(h.ID) != nil {
		return in, false
	}
	in, found = f.Instance(h)
	if found {
		p.Clustered = true
	}
	return in, found
}

// Candidate is a member of the store that can take a role now.
type Candidate struct {
	*api.Host
	Vote     *api.Member
	Config   *spec.Config
	Instance api.Instance // instance in the state joining
}

// Candidates returns the members of the store that are online, have committed their release, and are not leaving the
// site. The caller sets Clustered when it gives one a role.
func (f *Facts) Candidates(p *api.Placement) (list []Candidate) {
	for _, v := range f.Members() {
		h := f.Host(v.Host)
		if !Online(h) || f.Configs[h.ID] == nil || p.Departure(h.ID) != nil || !h.IsCommitted() {
			continue
		}
		if instance, found := f.Instance(h); found {
			instance.State = api.Joining
			list = append(list, Candidate{h, v, f.Configs[h.ID], instance})
		}
	}
	return list
}

// StepTimeout is the time after which a step that moves no data counts as blocked.
const StepTimeout = 5 * time.Minute

// Overdue returns a blocker if a step that began at since has exceeded stepTimeout, and otherwise "".
func (f *Facts) Overdue(since time.Time, command string) string {
	if f.Now.Sub(since) <= StepTimeout {
		return ""
	}
	return fmt.Sprintf("it has not finished since %s; see %s", since.UTC().Format(time.RFC3339), command)
}
