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
	mostPeers  = 3
	peersEvery = 5 * time.Second
)

// ring has the hosts that others are to reach, in the order of their ids. It is made anew every few seconds: if each
// report looked through all hosts, that would take a controller of many hosts all its time.
type ring struct {
	mu   sync.Mutex // guards the fields below
	made time.Time
	all  []api.Peer
}

// near returns some hosts that another one is to reach: those that follow it by id. A network that keeps one host from
// the others shows at each of them.
func (r *ring) near(tx *store.Tx, id string, now time.Time) (out []api.Peer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.made.IsZero() || now.Sub(r.made) >= peersEvery {
		r.made, r.all = now, peers(tx)
	}
	others := len(r.all)
	byHost := func(p api.Peer, id string) int { return strings.Compare(p.Host, id) }
	first, among := slices.BinarySearchFunc(r.all, id, byHost)
	if among {
		first, others = first+1, others-1
	}
	for i := range min(others, mostPeers) {
		out = append(out, r.all[(first+i)%len(r.all)])
	}
	return out
}

// peers returns all hosts that are well, with the addresses that they are configured to have.
func peers(tx *store.Tx) (out []api.Peer) {
	configs := map[string]*spec.Config{}
	for _, c := range store.Configs().Scan(tx) {
		configs[c.Hostname] = c
	}
	for _, h := range store.Hosts().Scan(tx) { // in the order of their ids
		c := configs[h.Name]
		if !isSteady(h) || c == nil || c.Revision != h.Config {
			continue
		}
		p := api.Peer{Host: h.ID, Name: h.Name}
		for _, n := range c.Interfaces {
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

// isSteady reports whether a host is up, and nobody is about to change that.
func isSteady(h *api.Host) bool {
	isUp := h.Phase == api.InService && (h.Availability == api.Available || h.Availability == api.Degraded)
	return isUp && h.Administrative == api.Unlocked && h.Lock == nil && h.Restart == nil && !changes(&h.Software)
}
