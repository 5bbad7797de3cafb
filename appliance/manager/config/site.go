package config

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// keptRevisions is the length of the site configuration's history: enough to roll back, and few enough for one read.
const keptRevisions = 50

const deriveTimeout = time.Minute

var errNoSite = api.NotFound.Errorf("cannot find configuration of the site: it has no controller yet")

// ShowSite returns a revision of the site configuration, without passwords. Revision 0 means the current one.
func (m *Manager) ShowSite(ctx context.Context, revision int64) (*spec.SiteConfig, error) {
	var out *spec.SiteConfig
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		found, err := m.revision(tx, revision)
		if err == nil {
			out = shownSite(inFormOf(found.Config, m.site(tx).Config))
			out.Revision = found.Revision
		}
		return err
	})
	return out, err
}

// History returns the retained revisions of the site configuration, the newest first.
func (m *Manager) History(ctx context.Context) (*api.List[spec.SiteRevision], error) {
	out := &api.List[spec.SiteRevision]{Items: []spec.SiteRevision{}}
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		list := store.SiteRevisions().Scan(tx)
		if site := m.site(tx); len(list) == 0 && site != nil {
			list = append(list, site)
		}
		for i, r := range slices.Backward(list) {
			r := *r
			if i > 0 {
				r.Changes = summarize(list[i-1].Config, r.Config)
			}
			r.Config = nil
			out.Items = append(out.Items, r)
		}
		out.Revision = tx.Revision()
		return nil
	})
	return out, err
}

// PlanSite returns the effects of [Manager.ChangeSite], or the error that it would return.
func (m *Manager) PlanSite(ctx context.Context, want *spec.SiteConfig) (*api.ConfigPlan, error) {
	var keepsWindow, keepsAudit bool
	var warnings []string
	plan, err := m.plan(ctx, func(tx *store.Tx, have *spec.SiteRevision) (*spec.SiteConfig, error) {
		u := want.Updates
		keepsWindow = u != nil && u.Window == nil && u.Rate != "" && have.Config.WindowZone() != ""
		keepsAudit = choosesAudit(tx, "", &have.Config.Shared, &want.Shared)
		warnings = omittedModeWarnings(tx, "", &have.Config.Shared, &want.Shared)
		return m.checkingServers(replacingSite(want))(tx, have)
	})
	if err != nil {
		return plan, err
	}
	plan.Warnings = append(plan.Warnings, warnings...)
	if keepsWindow { // it may have been deleted in an editor
		plan.Warnings = append(plan.Warnings, "The omitted update window is kept; to remove it, write window: {}.")
	}
	if keepsAudit {
		addCancellation(plan)
	}
	return plan, nil
}

// PlanRestore returns the effects of restoring an earlier revision of the site configuration.
func (m *Manager) PlanRestore(ctx context.Context, revision int64) (*api.ConfigPlan, error) {
	var keepsKeys bool
	plan, err := m.plan(ctx, func(tx *store.Tx, have *spec.SiteRevision) (*spec.SiteConfig, error) {
		if found, err := m.revision(tx, revision); err == nil {
			keepsKeys = hasRevoked(found.Config.AuthorizedKeys, have.Config.AuthorizedKeys)
		}
		return m.restoringSite(revision)(tx, have)
	})
	if err == nil && keepsKeys {
		plan.Warnings = append(plan.Warnings,
			"The revision has an SSH key that was removed since, so authorizedKeys keeps its current value.")
	}
	return plan, err
}

// ChangeSite replaces the site configuration. As for a host, a configuration based on an outdated revision is refused,
// unless it has no revision or changes nothing. So is one that fails [CheckSecrets].
func (m *Manager) ChangeSite(
	ctx context.Context, by store.Actor, want *spec.SiteConfig, checks ...Precondition,
) (*spec.SiteConfig, error) {
	if err := CheckSecrets(by, want); err != nil {
		return nil, err
	}
	source := keepingAudit(by, want, m.checkingServers(replacingSite(want)), checks)
	return m.changeSite(ctx, by, "", source, checks...)
}

// Restore makes an earlier revision of the site configuration the current one.
func (m *Manager) Restore(
	ctx context.Context, by store.Actor, revision int64, checks ...Precondition,
) (*spec.SiteConfig, error) {
	return m.changeSite(ctx, by, fmt.Sprintf("restores revision %d", revision), m.restoringSite(revision), checks...)
}

// Precondition refuses a change because of its plan. It runs in the transaction of the change.
type Precondition func(*api.ConfigPlan) error

// ConfirmedUpdate refuses a change that releases a waiting update, unless that has the given ID.
func ConfirmedUpdate(id string) Precondition {
	return func(plan *api.ConfigPlan) error {
		if plan.Releases == nil || plan.Releases.ID == id {
			return nil
		}
		return &api.Problem{
			Kind: api.Conflict, Detail: "cannot configure site without confirmation: " + plan.Releases.String(),
			Hint: "run roost update pause first, or confirm with the query parameter confirmUpdate=" + plan.Releases.ID,
		}
	}
}

// siteSource returns the desired site configuration, with passwords.
type siteSource func(tx *store.Tx, have *spec.SiteRevision) (*spec.SiteConfig, error)

func replacingSite(want *spec.SiteConfig) siteSource {
	return func(tx *store.Tx, have *spec.SiteRevision) (*spec.SiteConfig, error) {
		next, err := mergingSite(want)(tx, have)
		if err != nil {
			return nil, err
		}
		return next, refuseAdded(next.Problems(), have.Config.Problems())
	}
}

// mergingSite completes a configuration with the sections and passwords that the site keeps if they are omitted.
func mergingSite(want *spec.SiteConfig) siteSource {
	return func(_ *store.Tx, have *spec.SiteRevision) (*spec.SiteConfig, error) {
		want, err := want.KeepAdded(have.Config)
		if err != nil {
			return nil, api.Invalid.Wrap(err)
		}
		wanted := *want
		wanted.Network = keptNetwork(want.Network, have.Config.Network)
		wanted.NetworkDefaults = keptDefaults(want.NetworkDefaults, have.Config.NetworkDefaults)
		wanted.Firewall = keptFirewall(want.Firewall, have.Config.Firewall)
		wanted.Services = keptServices(want.Services, have.Config.Services)
		wanted.Fencing = cmp.Or(want.Fencing, have.Config.Fencing)
		wanted.DiskEncryption = cmp.Or(want.DiskEncryption, have.Config.DiskEncryption)
		wanted.Updates = want.Updates.Onto(have.Config.Updates)
		wanted.AddServicePool()
		kept, err := wanted.KeepPasswords(have.Config)
		if err == nil && same(kept, have.Config) {
			return have.Config, nil
		}
		if want.Revision != 0 && want.Revision != have.Revision {
			return nil, api.Conflict.Errorf(
				"cannot configure site: its configuration was changed meanwhile; fetch it again and repeat the change")
		}
		if err == nil {
			err = cmp.Or(kept.Host().Validate(), kept.ValidateNetwork())
		}
		if err != nil {
			return nil, api.Invalid.Wrap(err)
		}
		return kept, nil
	}
}

// restoringSite returns an earlier revision. Except in an undo, SSH keys that were removed since stay removed.
func (m *Manager) restoringSite(revision int64) siteSource {
	return func(tx *store.Tx, have *spec.SiteRevision) (*spec.SiteConfig, error) {
		found, err := m.revision(tx, revision)
		if err != nil {
			return nil, err
		}
		next := *found.Config
		if !m.undo {
			next.AuthorizedKeys = unrevoked(next.AuthorizedKeys, have.Config.AuthorizedKeys)
		}
		return &next, nil
	}
}

func (m *Manager) revision(tx *store.Tx, revision int64) (*spec.SiteRevision, error) {
	site := m.site(tx)
	switch {
	case site == nil:
		return nil, errNoSite
	case revision == 0 || revision == site.Revision:
		return site, nil
	}
	if found := store.SiteRevisions().Get(tx, spec.RevisionID(revision)); found != nil {
		return found, nil
	}
	return nil, api.NotFound.Errorf(
		"cannot find revision %d of the site's configuration; roost site config history lists the retained ones", revision)
}

func (m *Manager) plan(ctx context.Context, want siteSource) (out *api.ConfigPlan, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		change, err := m.propose(tx, want)
		if err == nil {
			out = change.plan
			out.Refusal = m.refusal(tx, change.have.Config, change.next, change.hosts)
		}
		return err
	})
	return out, err
}

func (m *Manager) changeSite(
	ctx context.Context, by store.Actor, note string, want siteSource, checks ...Precondition,
) (*spec.SiteConfig, error) {
	if err := m.write(ctx, by, note, want, checks...); err != nil {
		return nil, err
	}
	// The change is committed: hosts get it whether or not the client still waits.
	deriving, cancel := context.WithTimeout(context.WithoutCancel(ctx), deriveTimeout)
	defer cancel()
	if err := m.Ensure(deriving); err != nil { // the control plane retries
		m.config.Log.Error("cannot derive configurations of hosts", "error", err)
	}
	return m.ShowSite(ctx, 0)
}

// write stores a new revision of the site configuration, without updating the hosts.
func (m *Manager) write(
	ctx context.Context, by store.Actor, note string, want siteSource, checks ...Precondition,
) error {
	if err := m.ensureAdded(ctx); err != nil {
		return err
	}
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		change, err := m.propose(tx, want)
		if err != nil || same(change.next, change.have.Config) {
			return err
		}
		have := change.have
		next := change.next
		plan := change.plan
		if err := checkAuthor(tx, by, have.Config, next, change.hosts); err != nil {
			return err
		}
		if err := checkAll(checks, plan); err != nil {
			return err
		}
		revision := appendRevision(tx, have, by, note, next)
		m.recordRemovals(tx, by, have, next)
		detail := auditDetail(strings.TrimSpace(fmt.Sprintf("revision %d %s", revision, note)),
			summarize(have.Config, next))
		if plan.Releases != nil {
			detail += ", releases update " + plan.Releases.ID
		}
		tx.Audit(by, "configure site", "site/config", detail)
		return nil
	})
	return err
}

// appendRevision stores the revision that follows have, and returns its number.
func appendRevision(tx *store.Tx, have *spec.SiteRevision, by store.Actor, note string, next *spec.SiteConfig) int64 {
	kept := store.SiteRevisions().IDs(tx)
	if len(kept) == 0 {
		store.SiteRevisions().Put(tx, have) // keep the initial configuration in the history
	}
	for len(kept) >= keptRevisions {
		store.SiteRevisions().Delete(tx, kept[0])
		kept = kept[1:]
	}
	revision := tx.Revision() + 1 // the revision of this transaction, since transactions are serialized
	putSite(tx, &spec.SiteRevision{
		Schema: 1, Revision: revision, Time: tx.Now(), By: by.Name, Note: note, Config: next,
	})
	return revision
}

// siteChange is a valid change of the site configuration, with its effects.
type siteChange struct {
	have  *spec.SiteRevision
	next  *spec.SiteConfig
	hosts []hostChange
	plan  *api.ConfigPlan
}

// propose validates a desired site configuration, and fails if the result would be invalid for any host.
func (m *Manager) propose(tx *store.Tx, want siteSource) (*siteChange, error) {
	have := m.site(tx)
	if have == nil {
		return nil, errNoSite
	}
	wanted, err := want(tx, have)
	if err != nil {
		return nil, err
	}
	next := *inFormOf(wanted, have.Config).WithUnknownOf(have.Config)
	next.Schema = 1
	next.Revision = 0
	plan := &api.ConfigPlan{Revision: have.Revision, Hosts: []api.HostConfigPlan{}}
	shared, omitted := m.complete(tx, "", &have.Config.Shared, next.Shared)
	next.Shared = shared
	omitted.addTo(plan)
	if err := catalogue.Check(next.Alarms, have.Config.Alarms); err != nil && !m.undo {
		return nil, api.Invalid.Wrap(err)
	}
	change := &siteChange{have: have, next: &next, plan: plan}
	cacheConfigs(tx)
	hosts := members(tx)
	var d derivation
	for _, h := range hosts {
		if h.config == nil {
			continue
		}
		derived, host, err := m.proposeHost(tx, &d, h, &next)
		if err != nil {
			return nil, err
		}
		change.hosts = append(change.hosts, hostChange{h.Host, h.config, derived})
		plan.Hosts = append(plan.Hosts, *host)
		sharedRemovals(&h.config.Shared, &derived.Shared).addTo(plan)
	}
	siteRemovals(have.Config, &next).addTo(plan)
	inventory := inventories(tx)
	if !same(&next, have.Config) {
		if err := next.Validate(); err != nil {
			return nil, api.Invalid.Wrap(err)
		}
		if err := checkKubernetesChange(have.Config.Kubernetes, next.Kubernetes); err != nil {
			return nil, err
		}
		if err := checkApplications(tx, have.Config, &next); err != nil && !m.undo {
			return nil, err
		}
		if err := checkBackupIntervals(store.DataItemsOf(tx), have.Config, &next); err != nil && !m.undo {
			return nil, err
		}
		if err := checkStoreShareOfSite(tx, have.Config.Kubernetes, next.Kubernetes); err != nil && !m.undo {
			return nil, err
		}
		if err := checkSiteAddressesFree(hosts, have.Config, &next); err != nil {
			return nil, err
		}
		if err = checkWipe(have.Config.Ceph, next.Ceph, len(plan.Hosts)); err == nil && !m.undo {
			err = checkCephHardware(hosts, inventory, have.Config.Ceph, next.Ceph)
		}
	}
	plan.Changes = siteChanges(have.Config, &next, plan.Hosts)
	plan.Warnings = slices.Concat(addressWarnings(tx, hosts, have.Config, &next),
		diskWarnings(hosts, inventory, have.Config.Ceph, next.Ceph), next.Problems(),
		serviceWarnings(have.Config, &next), placementWarnings(tx, hosts, have.Config, &next),
		loadBalancerWarnings(have.Config, &next), backupWarnings(have.Config, &next),
		windowWarnings(have.Config, &next), applicationWarnings(have.Config, &next),
		backupChangeWarnings(store.DataItemsOf(tx), have.Config, &next),
		m.config.Trial(tx, have.Config, &next), removalWarnings(plan))
	if m.config.Released != nil {
		plan.Releases = m.config.Released(tx, &next)
	}
	if plan.Releases != nil { // earlier clients show only warnings
		plan.Warnings = append(plan.Warnings, "With this change, "+plan.Releases.String()+".")
	}
	return change, err
}

func (m *Manager) proposeHost(
	tx *store.Tx, d *derivation, h member, site *spec.SiteConfig,
) (*spec.Config, *api.HostConfigPlan, error) {
	have := h.config
	patch, next, err := m.deriveHost(tx, d, h, site)
	change := hostChange{h.Host, have, next}
	if err == nil && !d.same(next, have) {
		err = m.checkChange(tx, &d.converter, change, site)
	}
	if err != nil {
		return nil, nil, api.Invalid.Errorf("cannot configure site: invalid for host %s: %v", h.Name, err)
	}
	if err := next.CheckVirtualIPsUnused(site); err != nil {
		return nil, nil, api.Invalid.Wrap(err)
	}
	plan := m.planHost(tx, &d.converter, change, patch, d.site(site).settings)
	for name := range site.Network.AllSubnets() {
		if _, has := cmp.Or(next.Network, &spec.Network{}).Subnets[name]; !has {
			plan.Warnings = append(plan.Warnings, "The host is not in subnet "+name+"; roost host config can add it.")
		}
	}
	if risksVote(have, next) && store.Votes().Peek(tx, h.ID) != nil {
		if risk := h.QuorumRisk(store.Hosts().Scan(tx), store.Votes().Scan(tx)); risk != "" {
			plan.Warnings = append(plan.Warnings, "If its trial fails, then for a minute "+risk+".")
		}
	}
	return next, &plan, nil
}

// checkWipe refuses an entry that would wipe a disk on every host of the site, since it may be meant for one host.
func checkWipe(have, want *spec.Ceph, hosts int) error {
	if want == nil || hosts < 2 {
		return nil
	}
	for _, d := range want.Disks {
		if d.Wipe && d.Host == "" && (have == nil || !slices.Contains(have.Disks, d)) {
			return api.Invalid.Errorf(
				"cannot use disk %s for Ceph: it would be wiped on each host that has one; name the host of each disk", d.Path)
		}
	}
	return nil
}

// sharedFields returns the top-level field names of the site configuration.
func sharedFields() (names []string) {
	for _, f := range reflect.VisibleFields(reflect.TypeFor[spec.SiteConfig]()) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name != "" && name != "schema" && name != "revision" && f.Tag.Get("schema") != "-" {
			names = append(names, name)
		}
	}
	return names
}
