package service

import (
	"net/url"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// facts are the inputs of a decision. They must not be modified.
type facts struct {
	now     time.Time
	active  string       // host ID of the active controller
	config  *spec.Config // the site's configuration of components
	hosts   []*api.Host
	votes   []*api.Member           // empty on a site that has always had one controller
	configs map[string]*spec.Config // of the store's members and the active controller, by host ID; values may be nil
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

// mayCluster reports whether roles may be placed on further hosts: every host in service has committed a release that
// supports placements. The caller sets Clustered when it does so.
func (f *facts) mayCluster(p *api.Placement) bool {
	return p.Clustered || !slices.ContainsFunc(f.hosts, func(h *api.Host) bool {
		return h.Phase == api.InService && (!slices.Contains(h.Supports, api.Placements) || h.Software.Updating())
	})
}

// candidate is a member of the store that can take a role now.
type candidate struct {
	*api.Host
	vote     *api.Member
	config   *spec.Config
	instance api.Instance // in the state joining
}

// candidates returns the members of the store that are online, have committed a release that supports placements, and
// are not leaving the site.
func (f *facts) candidates(p *api.Placement) (list []candidate) {
	for _, v := range f.votes {
		h := f.host(v.Host)
		peer, err := url.Parse(v.Peer)
		if err != nil || !online(h) || f.configs[h.ID] == nil || p.Departure(h.ID) != nil ||
			!slices.Contains(h.Supports, api.Placements) || h.Software.Updating() {
			continue
		}
		instance := api.Instance{Host: h.ID, Name: h.Name, Address: peer.Hostname(), State: api.Joining, Since: f.now}
		list = append(list, candidate{h, v, f.configs[h.ID], instance})
	}
	return list
}
