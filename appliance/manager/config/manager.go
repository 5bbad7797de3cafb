package config

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// Config configures a [Manager].
type Config struct {
	Store   *store.Store
	Host    string       // host ID of this controller; empty if there is none yet, as on a seed
	Initial *spec.Config // configuration with which the controller was installed
	Log     *slog.Logger // nil: discard
	Root    string       // root directory of this controller; empty: names of sysctls and the like are not checked

	// Allow checks the addresses of servers in new settings; see [egress.Guard].
	Allow func(netip.Addr) error
	// Restarts lists the component units that a configuration change restarts on a host. It may be nil.
	Restarts func(h *api.Host, p *api.Placement, before, after *spec.Config) []api.ConfigRestart
	// Released returns the waiting update that a site configuration lets continue, if any. It may be nil.
	Released func(tx *store.Tx, next *spec.SiteConfig) *api.ReleasedUpdate
	// Trial returns the warnings for a change of the site's or a controller's configuration that the site may undo. It
	// may be nil.
	Trial func(tx *store.Tx, before, after any) []string
	// FormerDefaults returns what the absent safeguards of Kubernetes mean in the site's cluster, where that is not
	// their default. It may be nil.
	FormerDefaults func(tx *store.Tx) spec.Kubernetes
}

// Manager derives the configurations of hosts from the site's.
type Manager struct {
	config Config
	undo   bool         // see [Manager.undoing]
	author *store.Actor // see [Manager.PlanningFor]
}

// New returns a manager.
func New(config Config) *Manager {
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	if config.Initial == nil {
		config.Initial = &spec.Config{}
	}
	if config.Trial == nil {
		config.Trial = func(*store.Tx, any, any) []string { return nil }
	}
	if config.FormerDefaults == nil {
		config.FormerDefaults = func(*store.Tx) spec.Kubernetes { return spec.Kubernetes{} }
	}
	return &Manager{config: config}
}

// Ensure reconciles every host's configuration with the site's. It derives nothing until the site configuration is
// first changed.
func (m *Manager) Ensure(ctx context.Context) error {
	if err := m.pruneHistories(ctx); err != nil {
		return err
	}
	if err := m.ensureAdded(ctx); err != nil {
		return err
	}
	var due []string
	var d derivation
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		site := store.SiteRevisions().Last(tx)
		if site == nil {
			return nil
		}
		cacheConfigs(tx)
		ids := append(store.Configs().IDs(tx), store.Differences().IDs(tx)...)
		slices.Sort(ids)
		due = slices.DeleteFunc(slices.Compact(ids), func(id string) bool { return d.isDerived(tx, site, id) })
		names := map[string]string{}
		for _, id := range due {
			names[id] = hostByID(tx, id).Name
		}
		// In the order of a plan, so that the hosts get the addresses that it showed.
		slices.SortStableFunc(due, func(a, b string) int { return strings.Compare(names[a], names[b]) })
		return nil
	})
	if err != nil {
		return err
	}
	return m.config.Store.Each(ctx, due, func(tx *store.Tx, id string) error {
		_, err := m.reconcile(tx, &d, id)
		return err
	})
}

// cacheConfigs fills the store's cache before a pass over all hosts, so that it decodes only changed records.
func cacheConfigs(tx *store.Tx) {
	store.SiteRevisions().Scan(tx)
	store.Configs().Scan(tx)
	store.Differences().Scan(tx)
}

// derivation is the state of one pass over the hosts, which may take several transactions.
type derivation struct {
	converter
	addresses pool
}

// isDerived reports whether a host's configuration is the unchanged result of a site revision.
func (d *derivation) isDerived(tx *store.Tx, site *spec.SiteRevision, id string) bool {
	have := store.Configs().Peek(tx, id)
	recorded := store.Differences().Peek(tx, id)
	if have == nil || recorded == nil || recorded.Site != site.Revision {
		return false
	}
	d.site(site.Config) // the host has most of its settings
	return recorded.Derived == d.digest(have)
}

// reconcile derives one host's configuration if it is outdated, and reports whether it wrote anything.
func (m *Manager) reconcile(tx *store.Tx, d *derivation, id string) (changed bool, err error) {
	site := store.SiteRevisions().Last(tx)
	have := store.Configs().Peek(tx, id)
	switch {
	case site == nil:
		return false, nil
	case have == nil && store.Differences().Peek(tx, id) != nil: // the host was removed
		store.Differences().Delete(tx, id)
		return true, nil
	case have == nil || d.isDerived(tx, site, id):
		return false, nil
	}
	patch, next, err := m.deriveHost(tx, d, member{hostByID(tx, id), have}, site.Config)
	if err == nil && !d.same(next, have) {
		err = d.validate(next, site.Config)
	}
	if err != nil {
		return false, fmt.Errorf("cannot apply the site configuration to host %s: %w", have.Hostname, err)
	}
	d.put(tx, id, have, next, site.Revision, patch)
	return true, nil
}

// deriveHost returns a host's overrides and resulting configuration under a site configuration.
func (m *Manager) deriveHost(
	tx *store.Tx, d *derivation, h member, site *spec.SiteConfig,
) (patch document, next *spec.Config, err error) {
	from, patch := m.overrides(tx, &d.converter, h.ID, h.config)
	return d.addresses.in(tx).derive(&d.converter, h, site, rebase(patch, from, site))
}

// hostByID returns the record of a host, which is empty if there is none.
func hostByID(tx *store.Tx, id string) *api.Host {
	return cmp.Or(store.Hosts().Peek(tx, id), &api.Host{ID: id})
}

// overrides returns the site configuration on which a host's is based, and the host's patch over it.
//
// A configuration that no manager derived, such as one from enrollment, has the values that differ from the site's as
// overrides.
func (m *Manager) overrides(tx *store.Tx, v *converter, id string, have *spec.Config) (*spec.SiteConfig, document) {
	recorded := store.Differences().Peek(tx, id)
	from := derivedFrom(tx, recorded, have)
	if from == nil { // before the first revision, or after a pruned one
		from = m.site(tx)
	}
	shared := v.site(from.Config).settings
	if recorded != nil && recorded.Derived == v.digest(have) {
		return from.Config, parse(recorded.Patch)
	}
	return from.Config, diff(shared, v.hostSettings(have))
}

// derivedFrom returns the site revision on which a host's configuration is based, or nil. recorded may be nil.
func derivedFrom(tx *store.Tx, recorded *spec.Difference, have *spec.Config) *spec.SiteRevision {
	if recorded == nil {
		return revisionAt(tx, have.Revision)
	}
	return store.SiteRevisions().Peek(tx, spec.RevisionID(recorded.Site))
}

// revisionAt returns the site configuration that was current at a store revision, or else the oldest one. It returns
// nil if there is none.
func revisionAt(tx *store.Tx, revision int64) *spec.SiteRevision {
	ids := store.SiteRevisions().IDs(tx)
	if len(ids) == 0 {
		return nil
	}
	at, found := slices.BinarySearch(ids, spec.RevisionID(revision))
	if revision == 0 { // written in this transaction
		at = len(ids)
	}
	if !found {
		at--
	}
	return store.SiteRevisions().Peek(tx, ids[min(max(at, 0), len(ids)-1)])
}

// put is [converter.put] for a single host.
func put(tx *store.Tx, id string, have, next *spec.Config, site int64, patch document) {
	new(converter).put(tx, id, have, next, site, patch)
}

// put writes a host's overrides and, if it changed, its configuration.
func (v *converter) put(tx *store.Tx, id string, have, next *spec.Config, site int64, patch document) {
	if !v.same(next, have) {
		putHost(tx, id, next.WithUnknownOf(have))
		if decoded := v.decoded(next); decoded != nil && have.CheckKnown() == nil {
			store.Configs().Prime(tx, id, decoded)
		}
	} else {
		recordAdded(tx, id, have.Added())
	}
	recorded := &spec.Difference{Schema: 1, Site: site, Patch: encode(patch), Derived: v.digest(next)}
	store.Differences().PutAs(tx, id, recorded)
}

// initialAuthor is the author of the first site revision, which is taken from the controller.
const initialAuthor = "manager/config"

// site returns the current site configuration. Until an operator writes one, it is taken from the oldest controller. It
// returns nil if there is no controller.
func (m *Manager) site(tx *store.Tx) *spec.SiteRevision {
	if last := store.SiteRevisions().Last(tx); last != nil {
		return last
	}
	self := store.Hosts().Peek(tx, m.config.Host)
	if self == nil {
		return nil
	}
	if self.Later { // all controllers must agree, or a change based on another's revision would be refused
		self = cmp.Or(api.OldestController(store.Hosts().Scan(tx)), self)
	}
	have := store.Configs().Peek(tx, self.ID)
	if have == nil {
		return nil
	}
	return &spec.SiteRevision{
		Schema: 1, Revision: have.Revision, Time: self.FirstSeen, By: initialAuthor,
		Note: "taken from host " + self.Name, Config: initialSite(have, m.config.Initial, self.Name),
	}
}

// initialSite returns the site configuration implied by the controller's. CPUs, huge pages and memory come from the
// installation, because the controller's may since have been tuned for its hardware. Likewise, a disk without a host
// that was added since is assigned to the controller: the same path may contain data on other hosts.
func initialSite(now, initial *spec.Config, controller string) *spec.SiteConfig {
	out := now.Site()
	out.Resources = initial.Resources
	out.Network = now.Network.ForSite()
	if out.Ceph == nil {
		return out
	}
	ceph := *out.Ceph
	ceph.Disks = slices.Clone(ceph.Disks)
	for i, d := range ceph.Disks {
		if d.Host == "" && (initial.Ceph == nil || !slices.Contains(initial.Ceph.Disks, d)) {
			ceph.Disks[i].Host = controller
		}
	}
	out.Ceph = &ceph
	return out
}

// Components returns the configuration for the site's components: the controller's, including its overrides. It is
// shared, and must not be modified.
func (m *Manager) Components(tx *store.Tx) *spec.Config {
	if m.config.Host != "" {
		if have := store.Configs().Peek(tx, m.config.Host); have != nil {
			return have
		}
	}
	return m.config.Initial
}

// Site returns the current site configuration with its passwords, or nil if the site has no controller.
func (m *Manager) Site(tx *store.Tx) *spec.SiteRevision { return m.site(tx) }

// Progress reports whether a host has applied and confirmed the configuration that the present site configuration
// gives it, or else whether it holds back its network because some host has rolled one back.
func (m *Manager) Progress(tx *store.Tx, h *api.Host) (applied, holding bool) {
	c := store.Configs().Peek(tx, h.ID)
	derived := store.Differences().Peek(tx, h.ID)
	site := store.SiteRevisions().Last(tx)
	if c == nil || h.NetworkTrial || site != nil && (derived == nil || derived.Site != site.Revision) {
		return false, false
	}
	return h.Config == c.Revision, h.Config != c.Revision && slices.ContainsFunc(store.Hosts().Scan(tx),
		func(other *api.Host) bool { return other.RolledBack != 0 })
}

// BackupTarget returns the off-site destination of backups, or nil.
func (m *Manager) BackupTarget(tx *store.Tx) *spec.BackupTarget {
	if last := store.SiteRevisions().Last(tx); last != nil && !last.Config.Backup.OnlyReads() {
		return last.Config.Backup
	}
	return nil
}

// Admit returns the initial configuration of a new host, from the current site configuration. The caller completes and
// stores it.
func (m *Manager) Admit(tx *store.Tx, host string) *spec.Config {
	if store.Differences().Get(tx, host) != nil {
		store.Differences().Delete(tx, host) // left from a previous enrollment
	}
	site := m.site(tx)
	if site == nil {
		return m.config.Initial.Site().Host()
	}
	return site.Config.Host()
}
