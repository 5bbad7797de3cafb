package config

import (
	"cmp"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/spec/patch"
	"roost/appliance/store"
)

// complete returns the settings of a write with explicit defaults in place of the absent values that release 0.4 would
// read as an earlier behavior. A value that is absent in have, too, remains for the migration. name is that of the
// host, or "" for the site.
//
// It also returns the losses that need a confirmation, because a file from before the migration omits their settings.
func (m *Manager) complete(tx *store.Tx, name string, have *spec.Shared, want spec.Shared) (spec.Shared, removals) {
	if m.undo {
		return want, nil
	}
	next := want
	switch hasMode := want.Firewall != nil && want.Firewall.Mode != ""; {
	case !hasMode && isAudited(tx, name, have):
		next.Firewall = want.Firewall.WithMode(spec.FirewallAudit)
	case want.Firewall.IsEmpty() && !have.Firewall.IsEmpty():
		next.Firewall = &spec.Firewall{Mode: spec.FirewallEnforce}
	}
	if have.DiskEncryption != "" {
		next.DiskEncryption = cmp.Or(want.DiskEncryption, spec.EncryptionAuto)
	}
	defaults := spec.Kubernetes{}.Defaults().SafeguardsSetIn(m.config.FormerDefaults(tx))
	if have.Kubernetes != nil {
		defaults = defaults.SafeguardsSetIn(*have.Kubernetes)
	}
	next.Kubernetes = want.Kubernetes.WithSafeguards(defaults)
	if have.Kubernetes == nil || want.Kubernetes == nil {
		return next, nil
	}
	was := have.Kubernetes
	asked := want.Kubernetes
	is := next.Kubernetes
	return next, removals{
		"kubernetes.podSecurity": was.PodSecurity == spec.Privileged && is.PodSecurity != asked.PodSecurity,
		"kubernetes.nodePortAddresses": was.NodePortAddresses == spec.PrimaryAddress &&
			is.NodePortAddresses != asked.NodePortAddresses,
	}
}

// isAudited reports whether the migration has put the firewall of a host, or with "" the site's, into audit mode.
func isAudited(tx *store.Tx, name string, have *spec.Shared) bool {
	if !audits(have) {
		return false
	}
	audit := readMigration(tx).Audit
	return audit != nil && (audit.Site && !slices.Contains(audit.Exempt, name) || slices.Contains(audit.Hosts, name))
}

// followAudit ends the exemption of a host that gives up its own firewall.mode.
func followAudit(tx *store.Tx, name string) {
	if record := readMigration(tx); record.Audit != nil && slices.Contains(record.Audit.Exempt, name) {
		record.Audit.Exempt = slices.DeleteFunc(record.Audit.Exempt, func(other string) bool { return other == name })
		migrationRecords().PutAs(tx, siteID, &record)
	}
}

// choosesAudit reports whether a request names the mode that the migration has set, which its values cannot show.
func choosesAudit(tx *store.Tx, name string, have, want *spec.Shared) bool {
	return audits(want) && want.Firewall.ModeNamed && isAudited(tx, name, have)
}

// omittedModeWarnings explains why a request that removes the mode of a host, or with "" the site's, does not enforce.
func omittedModeWarnings(tx *store.Tx, name string, have, want *spec.Shared) []string {
	if want.Firewall == nil || want.Firewall.Mode != "" || !isAudited(tx, name, have) {
		return nil
	}
	command := "roost site config set"
	if name != "" {
		command = "roost host config set " + name
	}
	return []string{"Without firewall.mode, the firewall audits until the automatic audit ends; to enforce it now, " +
		"run " + command + " firewall.mode=enforce."}
}

// addCancellation adds the effect of a request that [choosesAudit] to its plan.
func addCancellation(plan *api.ConfigPlan) {
	removals{"firewall.enforce": true}.addTo(plan)
	plan.Warnings = append(plan.Warnings, "Setting firewall.mode=audit cancels the enforcement after the audit.")
}

// checkCancellation refuses a request that [choosesAudit], unless an admin has confirmed it.
func checkCancellation(by store.Actor, revision int64, checks []Precondition) error {
	if !isAdmin(by) {
		return api.Denied.Errorf("cannot set firewall.mode with the role %s: the firewall would not be "+
			"enforced after its audit; omit the mode, or ask an admin", cmp.Or(by.Role, "none"))
	}
	plan := &api.ConfigPlan{Revision: revision}
	addCancellation(plan)
	return checkAll(checks, plan)
}

// exempt removes a host, or with "" the site, from the audit.
func exempt(tx *store.Tx, name string) {
	record := readMigration(tx)
	if record.Audit == nil {
		return
	}
	audit := *record.Audit
	if name == "" {
		audit.Site = false
	} else {
		audit.Hosts = slices.DeleteFunc(slices.Clone(audit.Hosts), func(other string) bool { return other == name })
		audit.Exempt = append(slices.Clip(audit.Exempt), name)
	}
	record.Audit = &audit
	if !audit.Site && len(audit.Hosts) == 0 {
		record.Audit = nil
	}
	migrationRecords().PutAs(tx, siteID, &record)
}

// cancellationDetail is the text of the event of a request that [choosesAudit].
const cancellationDetail = "keeps firewall.mode=audit, which cancels the enforcement after the audit"

// keepingAudit extends a source of the site configuration, so that an admin's choice of the mode audit lasts.
func keepingAudit(by store.Actor, want *spec.SiteConfig, source siteSource, checks []Precondition) siteSource {
	return func(tx *store.Tx, have *spec.SiteRevision) (*spec.SiteConfig, error) {
		if !choosesAudit(tx, "", &have.Config.Shared, &want.Shared) {
			return source(tx, have)
		}
		if err := checkCancellation(by, have.Revision, checks); err != nil {
			return nil, err
		}
		exempt(tx, "")
		tx.Audit(by, "configure site", "site/config", cancellationDetail)
		return source(tx, have)
	}
}

// keepingHostAudit is [replacing] with the effect of [keepingAudit]. A change from another mode is also a choice.
func keepingHostAudit(by store.Actor, want *spec.Config, checks []Precondition) hostSource {
	return func(tx *store.Tx, h *api.Host, have *spec.Config) (*spec.Config, error) {
		switch {
		case choosesAudit(tx, h.Name, &have.Shared, &want.Shared):
			if err := checkCancellation(by, have.Revision, checks); err != nil {
				return nil, err
			}
			exempt(tx, h.Name)
			putOverrides(tx, h, have) // the configuration may be unchanged
			tx.Audit(by, "configure host", "host/"+h.ID, auditDetail("name "+h.Name, cancellationDetail))
		case audits(&want.Shared) && !audits(&have.Shared):
			exempt(tx, h.Name)
		}
		return replacing(want)(tx, h, have)
	}
}

// putOverrides stores the values of a host that differ from the site's. The mode of a host that is exempt from the
// audit is an override even if it does not differ.
func putOverrides(tx *store.Tx, h *api.Host, c *spec.Config) {
	site := store.SiteRevisions().Last(tx)
	if site == nil {
		return
	}
	overrides := diff(sharedSettings(site.Config), hostSettings(c))
	if audit := readMigration(tx).Audit; audit != nil && audits(&c.Shared) && slices.Contains(audit.Exempt, h.Name) {
		overrides = patch.Layer(overrides, document{"firewall": document{"mode": spec.FirewallAudit}})
	}
	put(tx, h.ID, c, c, site.Revision, overrides)
}

// keepSafeguards gives a backup from before the migration the current safeguards of Kubernetes, so that its restore
// does not suspend them. It reports whether any was absent.
func (m *Manager) keepSafeguards(tx *store.Tx, backup, now *spec.Shared) (changed bool) {
	if now.Kubernetes == nil {
		return false
	}
	was := backup.Kubernetes
	backup.Kubernetes = was.WithSafeguards(now.Kubernetes.SafeguardsSetIn(m.config.FormerDefaults(tx)))
	return backup.Kubernetes != was
}
