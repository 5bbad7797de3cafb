package openstack

import (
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
