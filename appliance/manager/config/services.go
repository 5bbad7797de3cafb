package config

import (
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// keptServices returns the service groups for a replaced configuration. An omitted section is kept, because its
// removal would stop the groups.
func keptServices(want, have map[string]spec.Service) map[string]spec.Service {
	switch {
	case want == nil:
		return have
	case len(want) == 0:
		return nil
	}
	return want
}

// serviceWarnings lists the changes that interrupt a service group.
func serviceWarnings(have, next *spec.SiteConfig) (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(have.Services)) {
		was := have.Services[name]
		effect := ""
		switch is, kept := next.Services[name]; {
		case !kept:
			effect = "stops. No data is deleted."
		case (was.Volume == "") != (is.Volume == ""):
			effect = "restarts with other data: nothing is copied between a volume and a host's disk."
		case was.IsExclusive() != is.IsExclusive() || !slices.Equal(was.Addresses, is.Addresses):
			effect = "restarts the instances whose settings change."
		default:
			continue
		}
		warnings = append(warnings, "Service group "+name+" "+effect)
	}
	return warnings
}

// placementWarnings lists the likely mistakes in changed service groups. They are no errors: hosts may follow.
func placementWarnings(tx *store.Tx, hosts []member, have, next *spec.SiteConfig) (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(next.Services)) {
		s := next.Services[name]
		if was, found := have.Services[name]; found && reflect.DeepEqual(was, s) {
			continue
		}
		warn := func(when bool, format string, args ...any) {
			if when {
				warnings = append(warnings, "Service group "+name+": "+fmt.Sprintf(format, args...))
			}
		}
		able := slices.DeleteFunc(slices.Clone(hosts), func(h member) bool {
			return h.config == nil || !slices.Contains(h.Supports, api.GroupFeature+name)
		})
		warn(len(able) == 0, "no host has a release with this group; check its name.")
		if len(able) == 0 {
			continue
		}
		for _, host := range s.Hosts {
			warn(!slices.ContainsFunc(hosts, func(h member) bool { return h.Name == host }),
				"there is no host %s.", host)
		}
		for _, address := range s.Addresses {
			subnet, _ := netip.ParsePrefix(address) // validated
			warn(!slices.ContainsFunc(able, func(h member) bool { return h.inSubnet(tx, subnet) }),
				"no host is in the subnet of %s.", address)
		}
		warn(s.Instances()+s.Standby > len(able), "it needs %d hosts, and has %d.", s.Instances()+s.Standby, len(able))
	}
	return warnings
}
