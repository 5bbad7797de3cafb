package config

import (
	"maps"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// keptServices returns the service groups for a replaced configuration. An omitted section is kept, because clients of
// earlier releases drop it, which would stop the groups.
func keptServices(want, have map[string]spec.Service) map[string]spec.Service {
	switch {
	case want == nil:
		return have
	case len(want) == 0:
		return nil
	}
	return want
}

// serviceChanges lists the changes of service groups, which are in no host's configuration.
func serviceChanges(have, next *spec.SiteConfig) []api.FieldChange {
	before, _ := toDocument(have)["services"].(document)
	after, _ := toDocument(next)["services"].(document)
	return compare("services.", before, after)
}

// serviceWarnings lists the changes that interrupt a service group.
func serviceWarnings(have, next *spec.SiteConfig) (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(have.Services)) {
		was, effect := have.Services[name], ""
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
