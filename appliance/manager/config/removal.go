package config

import (
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// guarded returns the names of the settings whose removal needs a confirmation, as far as they are in effect.
func guarded(s *spec.Shared) (names []string) {
	for name, inEffect := range map[string]bool{
		"kubernetes":     s.Kubernetes != nil,
		"ceph":           s.Ceph != nil,
		"openstack":      s.OpenStack != nil,
		"firewall":       s.Firewall.EffectiveMode() != spec.FirewallOff,
		"authorizedKeys": len(s.AuthorizedKeys) > 0,
	} {
		if inEffect {
			names = append(names, name)
		}
	}
	return names
}

// guardedOfSite is [guarded] with the backup targets.
func guardedOfSite(site *spec.SiteConfig) []string {
	names := guarded(&site.Shared)
	if site.Backup != nil && !site.Backup.OnlyReads() {
		names = append(names, "backup")
	}
	if site.SavesData() {
		names = append(names, "backup.data")
	}
	return names
}

// addRemovals adds to a plan the guarded settings that are in effect before a change, but not after it.
func addRemovals(plan *api.ConfigPlan, before, after []string) {
	for _, name := range before {
		if !slices.Contains(after, name) && !slices.Contains(plan.Removes, name) {
			plan.Removes = append(plan.Removes, name)
		}
	}
	slices.Sort(plan.Removes)
}

// removalWarnings repeats the removals of a plan for the clients that show only warnings.
func removalWarnings(plan *api.ConfigPlan) []string {
	if len(plan.Removes) == 0 {
		return nil
	}
	return []string{"This change removes " + plan.DescribeRemovals() + "."}
}

// ConfirmedRemovals refuses a change that removes a component, a backup target, the firewall or the last SSH key,
// unless list names all that it removes, separated by commas.
func ConfirmedRemovals(list string) Precondition {
	confirmed := strings.Split(list, ",")
	return func(plan *api.ConfigPlan) error {
		if !slices.ContainsFunc(plan.Removes, func(name string) bool { return !slices.Contains(confirmed, name) }) {
			return nil
		}
		return &api.Problem{
			Kind: api.Conflict, Detail: "cannot remove " + plan.DescribeRemovals() + " without confirmation",
			Hint: "nothing was changed; if you intend that, confirm it with roost 0.5 or later, in the console, or " +
				"with the query parameter confirmRemoval=" + strings.Join(plan.Removes, ","),
		}
	}
}

// checkAll returns the error of the first precondition that a plan fails.
func checkAll(checks []Precondition, plan *api.ConfigPlan) error {
	for _, check := range checks {
		if err := check(plan); err != nil {
			return err
		}
	}
	return nil
}
