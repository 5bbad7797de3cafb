package service

import (
	"maps"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
)

// reconcilePeers makes the peers of a cloud match the site's hosts, and describes the change. A host is listed from its
// approval, so that the others accept it by the time that it runs.
func reconcilePeers(tx *store.Tx, p *api.Placement, f *facts) (change string) {
	if p.Cloud == nil {
		return ""
	}
	former := slices.Collect(maps.Values(tx.FormerNames()))
	peers := []api.CloudPeer{} // not nil, which would admit every host
	for _, h := range f.hosts {
		if h.Phase == api.Discovered || !h.Personality.RunsWorkloads() {
			continue
		}
		peers = append(peers, api.CloudPeer{
			Name: h.Name, Key: h.Fingerprint, Reused: slices.Contains(former, h.Name),
			Earlier: h.Cloud().Hypervisor && !h.Cloud().ChecksPeers,
		})
	}
	if p.Cloud.Peers != nil && slices.Equal(p.Cloud.Peers, peers) {
		return ""
	}
	p.Cloud.Peers = peers
	return "the hypervisors have changed"
}
