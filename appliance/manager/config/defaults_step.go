package config

import (
	"cmp"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// migrationFacts are the inputs of a step of the migration.
type migrationFacts struct {
	revision int64 // revision that the step would have in the store
	site     *spec.SiteConfig
	hosts    []migrant
	record   migrationRecord
	former   spec.Kubernetes // see [Config.FormerDefaults]

	committed    bool         // all hosts have committed this release
	update       string       // ID of an unfinished update
	triesOrder   bool         // an order of the hub is on trial
	lostAudit    bool         // release 0.4 has restored a backup during the audit, which drops the record
	awaitsChecks bool         // nodes that have not checked their pods are about to
	restoring    bool         // see [store.AwaitsWorkloads]
	modeChanged  bool         // a revision of the site since the start of the audit has another firewall.mode
	sample       *auditSample // nil if none is due
	wouldDeny    func(*spec.Config, api.FirewallDenial) bool
}

// migrant is a host with its stored configuration.
type migrant struct {
	*api.Host
	config  *spec.Config
	ownMode bool // the host overrides firewall.mode
}

// migrationStep is the state after a step. A configuration that does not change is the one of the facts.
type migrationStep struct {
	site   *spec.SiteConfig
	hosts  []*spec.Config // configurations in the order of the facts
	record migrationRecord
}

func (s migrationStep) changesSettings(f *migrationFacts) bool {
	return s.site != f.site || !slices.EqualFunc(s.hosts, f.hosts, func(c *spec.Config, h migrant) bool {
		return c == h.config
	})
}

// decide returns the next step. It changes none of the facts.
func (f *migrationFacts) decide() migrationStep {
	idle := migrationStep{site: f.site, record: migrationRecord{Schema: 1, Revision: f.record.Revision}}
	idle.record.Audit = f.continueAudit()
	for _, h := range f.hosts {
		idle.hosts = append(idle.hosts, h.config)
	}
	crowded, blocker := f.protectionBlocker()
	if !f.isReady() {
		idle.record.Pending = f.describeWait(f.migrate(idle, blocker == ""))
		return idle
	}
	if blocker == api.ProtectionUnchecked && f.awaitsChecks && f.record.Revision == 0 {
		return idle
	}
	var why string
	switch {
	case f.restoring && slices.ContainsFunc(f.hosts, f.awaitsProtection):
		why = "the site has not restored its workloads; see roost backup restore --all"
	case blocker != "":
		why = blocker.Describe(crowded)
	}
	next := f.migrate(idle, why == "")
	if why != "" {
		next.record.Pending = pending("Kubernetes", "kubernetes.protectHosts waits, because "+why)
	}
	if name := f.unsettledHost(); name != "" && next.changesSettings(f) {
		idle.record.Pending = pending("configuration",
			"the change of defaults waits until "+name+" has confirmed its configuration")
		return idle
	}
	return next
}

func (f *migrationFacts) isReady() bool { return f.committed && f.update == "" && !f.triesOrder }

// describeWait returns the operation of a step for which the site is not ready, unless the step changes no setting. A
// host of an earlier release is its blocker, and so raises an alarm, if no update will end the wait.
func (f *migrationFacts) describeWait(next migrationStep) []api.Operation {
	if !next.changesSettings(f) {
		return nil
	}
	waits := "the change of defaults waits "
	if f.site.Firewall.IsEmpty() {
		waits = "the site has no firewall, because " + waits
	}
	if f.update != "" {
		return pending("configuration", waits+"for update "+f.update)
	}
	for _, h := range f.hosts {
		if api.AllCommitted([]*api.Host{h.Host}) {
			continue
		}
		list := pending("configuration", waits+"for "+h.Name)
		if !h.IsCurrent() && h.IsCommitted() && h.Software.Running != nil {
			list[0].Blocker = "its image was built with an earlier Roost; build its recipe again, and update it"
		}
		return list
	}
	if f.triesOrder {
		return pending("configuration", waits+"for the trial of the hub's order")
	}
	return nil // no host has reported yet
}

func pending(subject, step string) []api.Operation {
	return []api.Operation{{Kind: api.PendingChange, Subject: subject, Step: step}}
}

// protectionBlocker returns a node or a pod that kubernetes.protectHosts would disturb, or else an unchecked node.
func (f *migrationFacts) protectionBlocker() (name string, blocker api.ProtectionBlocker) {
	for _, h := range f.hosts {
		if !f.awaitsProtection(h) || h.ProtectionBlocker == "" {
			continue
		}
		if blocker == "" || blocker == api.ProtectionUnchecked {
			name = cmp.Or(h.ProtectionPod, h.Name)
			blocker = h.ProtectionBlocker
		}
	}
	return name, blocker
}

// awaitsProtection reports whether the migration has yet to turn on kubernetes.protectHosts for a host.
func (f *migrationFacts) awaitsProtection(h migrant) bool {
	k := h.config.Kubernetes
	return k != nil && k.ProtectHosts == nil && f.former.ProtectHosts != nil && !optsOutOfProtection(f.site.Kubernetes)
}

func optsOutOfProtection(k *spec.Kubernetes) bool {
	return k != nil && k.ProtectHosts != nil && !*k.ProtectHosts
}

// unsettledHost returns a running host that tries a network, or has rolled one back. A change of its firewall would
// make it try the failed network again.
func (f *migrationFacts) unsettledHost() string {
	for _, h := range f.hosts {
		refuses := h.ConfigError != "" && h.Config != h.config.Revision
		if h.Phase == api.InService && h.Availability != api.Offline && (h.NetworkTrial || refuses) {
			return h.Name
		}
	}
	return ""
}

// migrate returns the step that writes all absent values, and that ends an audit that is complete.
func (f *migrationFacts) migrate(idle migrationStep, protect bool) migrationStep {
	next := migrationStep{record: idle.record}
	next.record.Revision = cmp.Or(f.record.Revision, f.revision)
	audit := idle.record.Audit
	ends := audit.isComplete()
	if ends {
		next.record.Audit = nil
	}
	values := spec.Shared{DiskEncryption: spec.EncryptionAuto}
	values.Kubernetes = new(f.former) // podSecurity and nodePortAddresses stay as they are
	values.Kubernetes.StrictIngress = new(true)
	values.Kubernetes.ProtectHosts = nil
	if protect {
		values.Kubernetes.ProtectHosts = new(true)
	}

	site := f.site.WithNetplanDefaults()
	shared := f.withValues(site.Shared, values)
	switch {
	case ends && audit.Site:
		shared.Firewall = shared.Firewall.WithMode(spec.FirewallEnforce)
	case shared.Firewall.IsEmpty():
		shared.Firewall = &spec.Firewall{Mode: spec.FirewallAudit}
		next.record.Audit = f.startAudit(next.record.Audit)
	case f.lostAudit:
		next.record.Audit = f.startAudit(next.record.Audit)
	}
	next.site = site
	if differs(&shared, &site.Shared) {
		next.site = new(*site)
		next.site.Shared = shared
	}

	values = hostValues(values, &shared)
	for _, h := range f.hosts {
		c, startsAudit := f.migrateHost(h, values, ends && audit.covers(h))
		next.hosts = append(next.hosts, c)
		if startsAudit {
			next.record.Audit = next.record.Audit.withHost(h.Name, f.revision)
		}
	}
	return next
}

// hostValues returns the values for a host that hides those of its migrated site. It keeps the site's opt-outs.
func hostValues(values spec.Shared, site *spec.Shared) spec.Shared {
	values.Firewall = site.Firewall
	values.DiskEncryption = site.DiskEncryption
	if k := site.Kubernetes; k != nil {
		values.Kubernetes = new(*values.Kubernetes)
		values.Kubernetes.StrictIngress = k.StrictIngress
		if optsOutOfProtection(k) {
			values.Kubernetes.ProtectHosts = k.ProtectHosts
		}
	}
	return values
}

// migrateHost returns a host's configuration, and whether it starts an audit although its site enforces.
func (f *migrationFacts) migrateHost(h migrant, values spec.Shared, enforce bool) (c *spec.Config, startsAudit bool) {
	c = h.config.WithNetplanDefaults()
	shared := f.withValues(c.Shared, values)
	switch {
	case enforce:
		shared.Firewall = shared.Firewall.WithMode(spec.FirewallEnforce)
	case !shared.Firewall.IsEmpty():
	case values.Firewall.EffectiveMode() == spec.FirewallEnforce:
		shared.Firewall = values.Firewall.WithMode(spec.FirewallAudit)
		startsAudit = true
	default:
		shared.Firewall = values.Firewall
	}
	if differs(&shared, &c.Shared) {
		c = new(*c)
		c.Shared = shared
	}
	return c, startsAudit
}

// withValues fills in the absent settings of disks and of Kubernetes.
func (f *migrationFacts) withValues(s, values spec.Shared) spec.Shared {
	s.DiskEncryption = cmp.Or(s.DiskEncryption, values.DiskEncryption)
	s.Kubernetes = s.Kubernetes.WithSafeguards(values.Kubernetes.SafeguardsSetIn(f.former))
	return s
}

// differs reports whether the migration has replaced one of the settings.
func differs(a, b *spec.Shared) bool {
	return a.Firewall != b.Firewall || a.DiskEncryption != b.DiskEncryption || a.Kubernetes != b.Kubernetes
}
