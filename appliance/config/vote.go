package config

import (
	"fmt"
	"reflect"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// mayVote refuses a vote that would be missing when it is needed. The site hands out addresses only while it has a
// majority: after a power cut that one controller does not survive, such a vote and the site would wait for each other.
func mayVote(tx *store.Tx, h *api.Host, have, next *spec.Config) error {
	if next.Vote && h.Personality.RunsControlPlane() {
		return api.Invalid.Errorf("cannot configure host %s: the site gives controllers their votes; remove vote",
			h.Name)
	}
	fixed := slices.ContainsFunc(next.Interfaces, func(i spec.Interface) bool { return len(i.Addresses) > 0 })
	unchanged := have.Vote == next.Vote && reflect.DeepEqual(have.Interfaces, next.Interfaces)
	if !h.Personality.Witnesses(next) || fixed || unchanged {
		return nil
	}
	for _, server := range store.Configs().List(tx) {
		for _, address := range h.Addresses {
			if kept, leased := server.ReserveLease(h.BootMAC, address); leased {
				return &api.Problem{
					Kind:   api.Invalid,
					Detail: "cannot configure host " + h.Name + ": a host that votes needs a fixed address",
					Hint: fmt.Sprintf("let it keep the one it has, with interfaces: [{mac: %q, addresses: [%s], "+
						"gateway: %q, kept: true}]", kept.MAC, kept.Addresses[0], kept.Gateway),
				}
			}
		}
	}
	return nil
}

// risksVote reports whether a change withdraws a host's vote, or may cut the host off until it is rolled back.
func risksVote(have, next *spec.Config) bool {
	sameNetwork := len(have.Interfaces)+len(next.Interfaces) == 0 || reflect.DeepEqual(have.Interfaces, next.Interfaces)
	return have.Vote && !next.Vote || !sameNetwork
}

// keepingQuorum refuses a change that risks a vote which the quorum needs now.
func keepingQuorum(want hostSource) hostSource {
	return func(tx *store.Tx, h *api.Host, have *spec.Config) (*spec.Config, error) {
		next, err := want(tx, h, have)
		if err == nil && risksVote(have, next) {
			err = h.CheckQuorum("change the network or vote of", store.Hosts().Scan(tx), store.Votes().Scan(tx))
		}
		return next, err
	}
}
