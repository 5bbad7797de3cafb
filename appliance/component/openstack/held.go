package openstack

import (
	"maps"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
)

// HeldVMs returns the IDs of the VMs that hypervisors have claimed in their present boot; see claims.go.
func HeldVMs(tx *store.Tx) map[string]bool {
	held := map[string]bool{}
	for _, r := range holdings().Scan(tx) {
		h := store.Hosts().Peek(tx, r.Host)
		if h == nil || h.BootID != r.BootID || h.Availability == api.Offline {
			continue
		}
		for _, id := range r.Held {
			held[id] = true
		}
	}
	return held
}

// OwnUsage returns the part of a host's report that it is entitled to: only a hypervisor reports the usage of VMs, and
// only of those that it may hold.
func OwnUsage(tx *store.Tx, host string, reported map[string]api.Usage) map[string]api.Usage {
	site := Ledger{Hosts: store.Hosts().Scan(tx), Placement: store.Placement(tx), Records: holdings().Scan(tx)}
	if h := site.Host(host); h == nil || !h.Personality.RunsWorkloads() {
		return nil
	}
	own, others := site.split(host)
	out := map[string]api.Usage{}
	for _, vm := range site.admitted(own, slices.Collect(maps.Keys(reported)), others) {
		out[vm] = reported[vm]
	}
	return out
}
