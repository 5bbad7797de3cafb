package config

import (
	"cmp"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// complete returns the settings of a write with explicit defaults in place of the absent values that release 0.4 would
// read as an earlier behavior. A value that is absent in have, too, remains for the migration. id is that of the host,
// or [siteID].
//
// It also returns the losses that need a confirmation, because a file from before the migration omits their settings.
func (m *Manager) complete(tx *store.Tx, id string, have *spec.Shared, want spec.Shared) (spec.Shared, removals) {
	if m.undo {
		return want, nil
	}
	next := want
	switch hasMode := want.Firewall != nil && want.Firewall.Mode != ""; {
	case !hasMode && isAudited(tx, id, have):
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
	was, asked, is := have.Kubernetes, want.Kubernetes, next.Kubernetes
	return next, removals{
		"kubernetes.podSecurity": was.PodSecurity == spec.Privileged && is.PodSecurity != asked.PodSecurity,
		"kubernetes.nodePortAddresses": was.NodePortAddresses == spec.PrimaryAddress &&
			is.NodePortAddresses != asked.NodePortAddresses,
	}
}

// isAudited reports whether the migration has put the firewall of the site or of a host into audit mode.
func isAudited(tx *store.Tx, id string, have *spec.Shared) bool {
	if !audits(have) {
		return false
	}
	audit := readMigration(tx).Audit
	return audit != nil && (audit.Site && !slices.Contains(audit.Exempt, id) || slices.Contains(audit.Hosts, id))
}

// followAudit ends the exemption of a host that gives up its own firewall.mode.
func followAudit(tx *store.Tx, id string) {
	if record := readMigration(tx); record.Audit != nil && slices.Contains(record.Audit.Exempt, id) {
		record.Audit.Exempt = slices.DeleteFunc(record.Audit.Exempt, func(other string) bool { return other == id })
		migrationRecords().PutAs(tx, siteID, &record)
	}
}

// choosesAudit reports whether a request names the mode that the migration has set, which its values cannot show.
func choosesAudit(tx *store.Tx, have, want *spec.SiteConfig) bool {
	return audits(&want.Shared) && want.Firewall.ModeNamed && isAudited(tx, siteID, &have.Shared)
}

// cancelledEnforcement returns the loss of a request that [choosesAudit].
func cancelledEnforcement() removals { return removals{"firewall.enforce": true} }

// keepingAudit extends a source of the site configuration, so that an admin's choice of the mode audit lasts.
func keepingAudit(by store.Actor, want *spec.SiteConfig, source siteSource, checks []Precondition) siteSource {
	return func(tx *store.Tx, have *spec.SiteRevision) (*spec.SiteConfig, error) {
		if !choosesAudit(tx, have.Config, want) {
			return source(tx, have)
		}
		if !isAdmin(by) {
			return nil, api.Denied.Errorf("cannot set firewall.mode with the role %s: the firewall would not be "+
				"enforced after its audit; omit the mode, or ask an admin", cmp.Or(by.Role, "none"))
		}
		plan := &api.ConfigPlan{Revision: have.Revision}
		cancelledEnforcement().addTo(plan)
		if err := checkAll(checks, plan); err != nil {
			return nil, err
		}
		record := readMigration(tx)
		record.Audit.Site = false
		if len(record.Audit.Hosts) == 0 {
			record.Audit = nil
		}
		migrationRecords().PutAs(tx, siteID, &record)
		tx.Audit(by, "configure site", "site/config", "keeps firewall.mode=audit")
		return source(tx, have)
	}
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
