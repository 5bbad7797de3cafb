package quorum

import (
	"net"
	"slices"
	"strconv"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// urlsAt returns the API URL and the peer URL of a controller.
func urlsAt(address string) (apiURL, peerURL string) {
	return "https://" + net.JoinHostPort(address, strconv.Itoa(api.Port)),
		"https://" + net.JoinHostPort(address, peerPort)
}

// managementAddress returns a host's address in the management subnet, or "" if it has none.
func managementAddress(tx *store.Tx, host string) string {
	if address, found := store.Configs().Peek(tx, host).RoleAddress(spec.RoleManagement); found {
		return address.String()
	}
	return ""
}

// peerAddress returns the address for a host's member, or "" if the site has no subnets. A member keeps its address
// until its host has confirmed another one, and it may restart.
func peerAddress(tx *store.Tx, h *api.Host, members []store.Member) string {
	configured := func(host string) string { return managementAddress(tx, host) }
	desired := configured(h.ID)
	v := store.Votes().Get(tx, h.ID)
	if desired == "" || v == nil {
		return desired
	}
	lost := !slices.Contains(h.Addresses, v.Address())
	if h.Holds(desired) && (lost || mayMove(h.ID, store.Votes().List(tx), members, configured)) {
		return desired
	}
	return v.Address()
}

// mayMove reports whether a member may restart with another address: all other voters must respond at the address that
// they were granted. The leader is the last, so that there is only one switchover.
func mayMove(host string, votes []*api.Member, members []store.Member, configured func(host string) string) bool {
	leads := slices.ContainsFunc(members, func(m store.Member) bool { return m.Name == host && m.IsLeader })
	for _, m := range members {
		if m.Name == host || m.Learner {
			continue
		}
		i := slices.IndexFunc(votes, func(v *api.Member) bool { return v.Host == m.Name })
		if i < 0 || !m.Reachable || m.URL != votes[i].Peer {
			return false
		}
		if desired := configured(m.Name); leads && desired != "" && desired != votes[i].Address() {
			return false
		}
	}
	return true
}

// cancelMove withdraws an address that a member was granted but has not taken, if its configuration has been reverted.
func cancelMove(v *api.Member, configured string, members []store.Member) {
	apiURL, peerURL := urlsAt(configured)
	if !slices.ContainsFunc(members, func(m store.Member) bool { return m.Name == v.Host && m.URL == peerURL }) {
		return
	}
	v.Peer = peerURL
	if !v.Witness {
		v.URL = apiURL
	}
}
