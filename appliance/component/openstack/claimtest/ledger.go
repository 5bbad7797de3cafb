package claimtest

import (
	"slices"

	"roost/appliance/api"
	"roost/appliance/component/openstack"
)

// NewLedger returns a site whose hosts are in their boot "1".
func NewLedger(names ...string) *openstack.Ledger {
	l := &openstack.Ledger{Placement: &api.Placement{}}
	for _, name := range names {
		h := &api.Host{ID: name, Name: name}
		h.BootID = "1"
		l.Hosts = append(l.Hosts, h)
	}
	return l
}

// Commit decides on a claim like Grant, without a store.
func Commit(l *openstack.Ledger, host string, c api.Claim) *api.ClaimResult {
	result, changed := l.Decide(l.Host(host), &c)
	for _, r := range changed {
		l.Records = append(slices.DeleteFunc(l.Records, func(old *openstack.Holding) bool {
			return old.Host == r.Host
		}), r)
	}
	return result
}
