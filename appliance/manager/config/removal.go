package config

import (
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// removals reports, for each loss that needs a confirmation, whether a change causes it.
type removals map[string]bool

// sharedRemovals returns the losses of a host or a site.
func sharedRemovals(have, next *spec.Shared) removals {
	was := have.Firewall.EffectiveMode()
	is := next.Firewall.EffectiveMode()
	return removals{
		"kubernetes":       have.Kubernetes != nil && next.Kubernetes == nil,
		"ceph":             have.Ceph != nil && next.Ceph == nil,
		"openstack":        have.OpenStack != nil && next.OpenStack == nil,
		"authorizedKeys":   len(have.AuthorizedKeys) > 0 && len(next.AuthorizedKeys) == 0,
		"network.stp":      startsSTPByOmission(have, next),
		"firewall":         was != spec.FirewallOff && is == spec.FirewallOff,
		"firewall.enforce": was == spec.FirewallEnforce && is == spec.FirewallAudit,
		"diskEncryption":   have.EncryptsDisks() && !next.EncryptsDisks(),
		"diskEncryption.required": have.DiskEncryption == spec.EncryptionRequired &&
			next.DiskEncryption == spec.EncryptionAuto,
	}
}

// siteRemovals is [sharedRemovals] with the applications and the backup targets. A target is also lost if another
// place replaces it.
func siteRemovals(have, next *spec.SiteConfig) removals {
	lost := sharedRemovals(&have.Shared, &next.Shared)
	if have.Backup != nil && !have.Backup.OnlyReads() {
		lost["backup"] = next.Backup == nil || next.Backup.Place() != have.Backup.Place()
	}
	if have.SavesData() {
		place := have.DataBackup().Target().Place()
		lost["backup.data"] = !next.SavesData() || next.DataBackup().Target().Place() != place
	}
	for _, name := range removedApplications(have, next) {
		lost["applications."+name] = true
	}
	return lost
}

// addTo adds the losses to a plan.
func (r removals) addTo(plan *api.ConfigPlan) {
	for name, isLost := range r {
		if isLost && !slices.Contains(plan.Removes, name) {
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

// ConfirmedRemovals refuses a change that has [api.ConfigPlan.Removes], unless list names all of them, separated by
// commas.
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
