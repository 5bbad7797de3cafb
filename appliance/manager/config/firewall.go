package config

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"roost/appliance/api"
	"roost/appliance/manager/config/firewall"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// keptFirewall returns the section of a request. An omitted one is kept, and an empty one is removed.
func keptFirewall(want, have *spec.Firewall) *spec.Firewall {
	if want != nil && want.IsEmpty() {
		return nil
	}
	return cmp.Or(want, have)
}

// firewallWarnings describes a change of a host's firewall.
func firewallWarnings(have, next *spec.Config) []string {
	if have.Firewall.Equal(next.Firewall) {
		return nil
	}
	list := []string{"The firewall is on trial: the host rolls it back unless it reaches the site."}
	switch was, is := have.Firewall.EffectiveMode(), next.Firewall.EffectiveMode(); {
	case was == spec.FirewallOff && is == spec.FirewallEnforce:
		list = append(list, "Undeclared ports close; to find their clients first, set firewall.mode to audit.")
	case was == spec.FirewallEnforce && is != was:
		list = append(list, "The firewall no longer drops packets.")
	}
	none := &spec.Firewall{}
	return append(list, ruleWarnings(cmp.Or(have.Firewall, none), cmp.Or(next.Firewall, none))...)
}

// ruleWarnings describes the changes that may reach further than their author expects.
func ruleWarnings(have, next *spec.Firewall) (list []string) {
	if len(next.Management) > 0 && !slices.Equal(have.Management, next.Management) {
		list = append(list, "SSH and the Kubernetes API close for clients outside firewall.management.")
	}
	for _, name := range slices.Sorted(maps.Keys(next.Rules)) {
		r := next.Rules[name]
		all := r.Port == "" && slices.Contains([]string{"", "tcp", "udp"}, r.Protocol)
		switch prefix := "Firewall rule " + name; {
		case reflect.DeepEqual(r, have.Rules[name]):
		case r.Action == "deny" && all:
			list = append(list, prefix+" also closes declared ports, such as SSH; undeclared ones are closed without it.")
		case all:
			list = append(list, prefix+" has no port, so it also opens the site's internal ports.")
		case r.Action != "deny" && r.Port != "" && slices.Contains(r.From, "any"):
			list = append(list, prefix+" opens port "+r.Port+" to all addresses, even if it is an internal one.")
		}
	}
	return list
}

// checkLockout refuses a change after which a controller denies the change's author. No trial would detect that,
// because hosts still reach the site.
func checkLockout(tx *store.Tx, by store.Actor, h *api.Host, have, next *spec.Config) error {
	source, err := netip.ParseAddr(by.Source)
	if err != nil || !h.Personality.RunsControlPlane() || have.Firewall.Equal(next.Firewall) {
		return nil // the hub has no address: the site connects to it
	}
	members := firewall.MembersOf(tx)
	if firewall.AdmitsClient(next, members, source) || !firewall.AdmitsClient(have, members, source) {
		return nil
	}
	return api.Invalid.Errorf("cannot change the firewall: %s would deny your address %s; allow it, "+
		"or make the change from an address that remains allowed", h.Name, source)
}

// precheck returns why a trial, which may be nil, cannot begin. Otherwise its firewall is loaded.
func (a *Agent) precheck(ctx context.Context, t *trial) error {
	if err := a.probe(ctx, t); err != nil || t == nil || a.Filter == nil || t.next.Firewall.Equal(t.previous.Firewall) {
		return err
	}
	return a.Filter(ctx, t.next)
}
