package leases

import (
	"encoding/hex"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/pxe/lease"
)

// Current returns the leases that machines hold at a time, by MAC address in lower case. Those of IPv4 come first.
func Current(tx *store.Tx, now time.Time) map[string][]api.VMLease {
	all := table().List(tx)
	slices.SortFunc(all, func(a, b *record) int { return a.Address.Compare(b.Address) })
	out := map[string][]api.VMLease{}
	for _, r := range all {
		key, err := hex.DecodeString(r.Machine)
		if err != nil || !r.Address.IsValid() || r.State != lease.Bound || !r.Until.After(now) {
			continue
		}
		mac := lease.Key(key).String()
		out[mac] = append(out[mac], api.VMLease{Address: r.Address.String(), Server: api.LeaseOfSite, Expires: r.Until})
	}
	return out
}
