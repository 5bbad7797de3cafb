package fault

import (
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
)

// unfilteredHosts returns the sorted names of the hosts whose release has a firewall that is not configured.
func unfilteredHosts(tx *store.Tx) (names []string) {
	for _, h := range store.Hosts().Scan(tx) {
		if !slices.Contains(h.Supports, api.HostFirewall) {
			continue
		}
		if c := store.Configs().Peek(tx, h.ID); c != nil && c.Firewall.IsEmpty() {
			names = append(names, h.Name)
		}
	}
	slices.Sort(names)
	return names
}

// firewalls adds one condition for all of those hosts.
func (f *collector) firewalls() {
	if names := f.facts.unfiltered; len(names) > 0 {
		text := "firewall.mode is not set on " + names[0]
		if len(names) > 1 {
			text += " and other hosts"
		}
		f.add(fromRecords, "firewall-off", "site", nil, text)
	}
}
