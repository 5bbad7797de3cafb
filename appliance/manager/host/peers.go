package host

import (
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

const (
	maxPeers    = 3
	ringRefresh = 5 * time.Second
)

// ring holds the hosts that others probe, sorted by ID. It is rebuilt every few seconds, because scanning all hosts on
// each report would overload the controller of a large site.
type ring struct {
	mu    sync.Mutex // guards the fields below
	built time.Time
	all   []api.Peer
}

// successors returns the hosts that a host should probe: the next ones by ID. A partition that isolates one host is
// then detected by each of its predecessors.
func (r *ring) successors(tx *store.Tx, id string, now time.Time) (out []api.Peer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.built.IsZero() || now.Sub(r.built) >= ringRefresh {
		r.built = now
		r.all = peers(tx)
	}
	others := len(r.all)
	byHost := func(p api.Peer, id string) int { return strings.Compare(p.Host, id) }
	first, found := slices.BinarySearchFunc(r.all, id, byHost)
	if found {
		first++
		others--
	}
	for i := range min(others, maxPeers) {
		out = append(out, r.all[(first+i)%len(r.all)])
	}
	return out
}

// peers returns all steady hosts with their configured addresses.
func peers(tx *store.Tx) (out []api.Peer) {
	configs := map[string]*spec.Config{}
	for _, c := range store.Configs().Scan(tx) {
		configs[c.Hostname] = c
	}
	for _, h := range store.Hosts().Scan(tx) { // sorted by ID
		c := configs[h.Name]
		if !isSteady(h) || c == nil || c.Revision != h.Config {
			continue
		}
		p := api.Peer{Host: h.ID, Name: h.Name}
		for _, n := range c.Flat().Interfaces {
			for _, a := range n.Addresses {
				address, _, _ := strings.Cut(a, "/")
				p.Addresses = append(p.Addresses, address)
			}
		}
		if len(p.Addresses) > 0 {
			out = append(out, p)
		}
	}
	return out
}

// isSteady reports whether a host is up, with no lock, restart or update pending.
func isSteady(h *api.Host) bool {
	isUp := h.Phase == api.InService && (h.Availability == api.Available || h.Availability == api.Degraded ||
		h.Availability == api.Starting && h.Operational == api.Enabled)
	return isUp && h.Administrative == api.Unlocked && h.Lock == nil && h.Restart == nil && !inUpdate(&h.Software)
}
