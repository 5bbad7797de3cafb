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
	for _, h := range f.Hosts {
		if h.Phase == api.Discovered || !h.Personality.RunsWorkloads() {
			continue
		}
		peer := api.CloudPeer{Name: h.Name, Key: h.Fingerprint, Reused: slices.Contains(former, h.Name)}
		if h.Cloud().Hypervisor {
			peer.Earlier = !h.Cloud().ChecksPeers
		} else { // a host that boots has no report yet, and each change restarts libvirt on the others
			peer.Earlier = slices.ContainsFunc(p.Cloud.Peers, func(old api.CloudPeer) bool {
				return old.Key == peer.Key && old.Earlier
			})
		}
		peers = append(peers, peer)
	}
	if p.Cloud.Peers != nil && slices.Equal(p.Cloud.Peers, peers) {
		return ""
	}
	p.Cloud.Peers = peers
	return "the hypervisors have changed"
}
