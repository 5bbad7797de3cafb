package service

import (
	"net/url"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/spec"
)

// facts are the inputs of a decision. They must not be modified.
type facts struct {
	now     time.Time
	active  string       // host ID of the active controller
	url     string       // its API URL
	config  *spec.Config // the site's configuration of components
	hosts   []*api.Host
	votes   []*api.Member           // empty on a site that has always had one controller
	configs map[string]*spec.Config // by host ID; values may be nil; without subnets, only of the store's members

	rollout  bool              // an update is running
	cephKeys bool              // the site has issued keys of Ceph; set only while there is a founder or no placement
	needed   map[string]string // why the store's quorum needs a draining host, by host ID

	cloudOwner    string                // ID of the host that has the service group of OpenStack's control plane
	cloudHeld     bool                  // an operator has stopped or paused that group
	cloudFailures []api.InstanceFailure // of that group
	undo          string                // ID for the restore of an undo; new after each failure

	fences    []*api.Fence
	completed map[string]poll.Received[progress] // by host ID
}

// host returns a host's record, or nil if it is not part of the site.
func (f *facts) host(id string) *api.Host {
	if i := slices.IndexFunc(f.hosts, func(h *api.Host) bool { return h.ID == id }); i >= 0 {
		return f.hosts[i]
	}
	return nil
}

// online reports whether a host is in service and sends heartbeats.
func online(h *api.Host) bool {
	return h != nil && h.Phase == api.InService && h.Availability != api.Offline
}

// named returns the approved host with a name, or nil. A host that waits for readmission counts.
func (f *facts) named(name string) *api.Host {
	if i := slices.IndexFunc(f.hosts, func(h *api.Host) bool { return h.Name == name && admitted(h) }); i >= 0 {
		return f.hosts[i]
	}
	return nil
}

func admitted(h *api.Host) bool { return h.Phase != api.Discovered || h.IsFormer() }

func osdsOf(h *api.Host) int {
	if h.Data == nil {
		return 0
	}
	return h.Data.OSDs
}

// hasDisks reports whether a host has OSDs, or is configured to.
func (f *facts) hasDisks(h *api.Host) bool {
	return osdsOf(h) > 0 || h.Monitor != nil && h.Monitor.HasOSDs ||
		f.config.Ceph != nil && len(f.config.Ceph.On(h.Name)) > 0 && h.Component("ceph") != nil
}

// coordinator returns the host that runs the cluster-wide tasks of a role, or nil if it is not online.
func (f *facts) coordinator(p *api.Placement, role api.Instances) *api.Host {
	for _, in := range role {
		if h := f.host(in.Host); p.Coordinates(role, in.Host) && online(h) {
			return h
		}
	}
	return nil
}

// data returns the state of the data in Ceph, which is empty if it is unknown.
func (f *facts) data(p *api.Placement) *api.DataStatus {
	if h := f.coordinator(p, p.Managers); h != nil && h.Data != nil {
		return h.Data
	}
	return &api.DataStatus{}
}

// members returns the members of the store. Without records, the active controller is the only voter.
func (f *facts) members() []*api.Member {
	if len(f.votes) > 0 {
		return f.votes
	}
	return []*api.Member{{Host: f.active, Peer: f.url, State: api.Voter}}
}

// instance returns an instance on a host, in the state member. Only members of the store have a known address.
func (f *facts) instance(h *api.Host) (in api.Instance, found bool) {
	for _, v := range f.members() {
		if peer, err := url.Parse(v.Peer); v.Host == h.ID && err == nil && peer.Hostname() != "" {
			in = api.Instance{Host: h.ID, Name: h.Name, Address: peer.Hostname(), State: api.Joined, Since: f.now}
			return in, true
		}
	}
	return in, false
}

// firstInstance returns an instance on the first controller, unless that is leaving or has left.
func (f *facts) firstInstance(p *api.Placement) (in api.Instance, found bool) {
	if h := api.FirstController(f.hosts); h != nil && p.Departure(h.ID) == nil {
		return f.instance(h)
	}
	return in, false
}

// heir returns an instance for a role that no host has: on the first controller, or else on the active one, which sets
// Clustered.
func (f *facts) heir(p *api.Placement) (in api.Instance, found bool) {
	if in, found = f.firstInstance(p); found && (!p.Clustered || online(f.host(in.Host))) {
		return in, true
	}
	h := f.host(f.active)
	if h == nil || p.Departure(h.ID) != nil {
		return in, false
	}
	if in, found = f.instance(h); found {
		p.Clustered = true
	}
	return in, found
}

// candidate is a member of the store that can take a role now.
type candidate struct {
	*api.Host
	vote     *api.Member
	config   *spec.Config
	instance api.Instance // in the state joining
}

// candidates returns the members of the store that are online, have committed their release, and are not leaving the
// site. The caller sets Clustered when it gives one a role.
func (f *facts) candidates(p *api.Placement) (list []candidate) {
	for _, v := range f.members() {
		h := f.host(v.Host)
		if !online(h) || f.configs[h.ID] == nil || p.Departure(h.ID) != nil || !h.IsCommitted() {
			continue
		}
		if instance, found := f.instance(h); found {
			instance.State = api.Joining
			list = append(list, candidate{h, v, f.configs[h.ID], instance})
		}
	}
	return list
}
