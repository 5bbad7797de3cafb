package fence

import (
	"net"
	"net/netip"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/service/guard"
)

// orders derives the orders of a host that has a guard record from the stored records.
func (s *site) orders(h *host) api.GuardOrders {
	out := api.GuardOrders{BootID: h.guard.BootID, Expected: h.guard.Expected}
	if lease := h.guard.Lease; lease != nil {
		out.Lease = &api.Lease{ID: lease.ID, Voters: lease.Voters}
	}
	out.Fenced = h.fence.IsProven() && h.fence.BootID == out.BootID
	out.ProbeDisk = h.guard.Guarded || h.guard.Failed != ""
	out.Monitors = s.monitorsFor(h)
	for _, id := range s.voters {
		voter := s.hosts[id]
		peer := api.GuardPeer{Host: id}
		if secret := voter.last.Status.Secret; len(secret) > 0 {
			peer.Key = guard.Key(secret, h.ID)
		}
		if voter == h {
			out.Voter = s.voterOrders()
		} else if runsGuard(voter.Host) {
			peer.Addresses = paths(h, voter)
		}
		out.Peers = append(out.Peers, peer)
	}
	return out
}

// monitorsFor returns the monitors that a host probes. One that has never used Ceph may have no storage network.
func (s *site) monitorsFor(h *host) map[string]string {
	if !h.needsCeph() && !s.monitors.Has(h.ID) && h.Component(api.Ceph) == nil && h.guard.FencedFor != api.PartStorage {
		return nil
	}
	out := map[string]string{}
	for _, m := range s.monitors {
		if m.Host != h.ID {
			out[m.Host] = net.JoinHostPort(m.Address, "3300")
		}
	}
	return out
}

// paths returns a voter's address in the store's cluster, and those in the networks that it shares with a host.
func paths(h, voter *host) map[netip.Addr]string {
	out := map[netip.Addr]string{}
	if voter.peer.IsValid() {
		out[voter.peer] = voter.peer.String()
	}
	own := h.addresses()
	for _, p := range voter.prefixes {
		if p.Addr() == voter.peer || slices.ContainsFunc(own, func(text string) bool {
			address, err := netip.ParseAddr(text)
			return err == nil && p.Contains(address)
		}) {
			out[p.Addr()] = p.Masked().String()
		}
	}
	return out
}

// voterOrders omits forgotten hosts, so that their leases remain revoked without a record.
func (s *site) voterOrders() *api.VoterOrders {
	out := &api.VoterOrders{Revocations: map[string]api.Revocation{}, BootTime: s.config.BootLimit()}
	for _, id := range s.ids {
		h := s.hosts[id]
		if h.guard != nil {
			out.Hosts = append(out.Hosts, id)
		}
		if f := h.fence; f != nil && f.Revoked && h.guard != nil && h.guard.Lease != nil {
			wait := guard.RevocationTime(time.Duration(h.guard.Lease.WatchdogSeconds) * time.Second)
			out.Revocations[id] = api.Revocation{Fence: f.ID, BootID: f.BootID, Wait: wait}
		}
	}
	return out
}
