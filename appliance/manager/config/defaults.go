package config

import (
	"context"
	"reflect"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// Configurations are stored in the form that release 0.4 reads, in which some absent values mean the behavior of the
// release that created the site. Once all hosts have committed this release, [Migration] replaces those with explicit
// values, and from then on no write omits them; see [Manager.complete]. The migration depends on the stored values, so
// it also follows the restore of an old backup, and never changes a value that is set.

const (
	// auditPeriod is how long a site that had no firewall counts denials before it enforces.
	auditPeriod = 7 * 24 * time.Hour
	// auditStep is the interval at which the audit samples the hosts, and stores its progress.
	auditStep = auditPeriod / 2016
	// checkWait is how long the migration waits for nodes to check their pods, so that it needs only one revision.
	checkWait = 2 * time.Minute

	migrationAuthor = "manager/defaults"
)

// MigrationKind is the kind of the migration's record in the store.
const MigrationKind = "defaults" // frozen: stored

// migrationRecord is the state of the migration. Release 0.4 does not touch it.
type migrationRecord struct {
	Schema int `json:"schema"` // version of this format, 1
	// Revision is the store's revision when the site was first migrated, or found to need nothing; 0 until then.
	Revision int64           `json:"revision,omitempty"`
	Audit    *firewallAudit  `json:"audit,omitempty"`
	Pending  []api.Operation `json:"pending,omitempty"` // changes that wait, with their reasons
}

func migrationRecords() store.Table[migrationRecord] {
	return store.TableOf[migrationRecord](MigrationKind)
}

// readMigration returns the record, which is empty if there is none. The caller may change it.
func readMigration(tx *store.Tx) migrationRecord {
	if r := migrationRecords().Get(tx, siteID); r != nil {
		return *r
	}
	return migrationRecord{Schema: 1}
}

// PendingDefaults returns the changes of the migration that are waiting.
func PendingDefaults(tx *store.Tx) []api.Operation { return readMigration(tx).Pending }

// Firewalls queries the firewalls of the hosts; [firewall.Manager] implements it.
type Firewalls interface {
	Summaries() map[string]api.FirewallStatus
	Show(ctx context.Context, host string) (*api.FirewallStatus, error)
	WouldDeny(c *spec.Config, d api.FirewallDenial) bool
}

// Migration gives a site the defaults of this release. It runs on the active controller. All fields are required.
type Migration struct {
	Configs   *Manager
	Firewalls Firewalls
	// TriesOrder reports whether an order of the hub is on trial. A further revision would prevent its rollback.
	TriesOrder func(*store.Tx) bool
	Monotonic  func() time.Time // a clock that is never set, such as [time.Now]

	sampled    time.Time // end of the time that the audit has counted
	readySince time.Time // zero while the hosts have not all committed this release
}

// TakeOver discards the time during which this controller was not active.
func (g *Migration) TakeOver() {
	g.sampled = time.Time{}
	g.readySince = time.Time{}
}

// Ensure makes the changes that are due.
func (g *Migration) Ensure(ctx context.Context) error {
	now := g.Monotonic()
	s := g.Configs.config.Store
	var facts *migrationFacts
	if err := s.View(ctx, func(tx *store.Tx) error { facts = g.readFacts(tx, now); return nil }); err != nil {
		return err
	}
	if facts == nil {
		return nil
	}
	if !facts.isReady() || g.readySince.IsZero() {
		g.readySince = now
	}
	sample := g.sample(ctx, facts, now)
	facts.sample = sample
	step := facts.decide()
	if !step.changesSettings(facts) && reflect.DeepEqual(step.record, facts.record) {
		return nil
	}
	if step.changesSettings(facts) {
		if err := g.Configs.Ensure(ctx); err != nil { // the overrides must be those of the current revision
			return err
		}
	}
	if _, err := s.Update(ctx, func(tx *store.Tx) error { return g.advance(tx, sample, now) }); err != nil {
		return err
	}
	return g.Configs.Ensure(ctx)
}

// advance decides again, and stores the result.
func (g *Migration) advance(tx *store.Tx, sample *auditSample, now time.Time) error {
	facts := g.readFacts(tx, now)
	if facts == nil {
		return nil
	}
	facts.sample = sample
	step := facts.decide()
	if step.changesSettings(facts) {
		if err := g.Configs.writeMigration(tx, facts, step); err != nil {
			return err
		}
	}
	migrationRecords().PutAs(tx, siteID, &step.record)
	return nil
}

// readFacts returns nil if the site has no configuration.
func (g *Migration) readFacts(tx *store.Tx, now time.Time) *migrationFacts {
	site := g.Configs.site(tx)
	if site == nil {
		return nil
	}
	hosts := store.Hosts().Scan(tx)
	update := store.Updates().Last(tx)
	committed := slices.ContainsFunc(hosts, (*api.Host).IsCurrent) && api.AllCommitted(hosts) // not before a report
	f := &migrationFacts{
		revision: tx.Revision() + 1, site: site.Config, record: readMigration(tx),
		former:       g.Configs.config.FormerDefaults(tx),
		committed:    committed,
		triesOrder:   g.TriesOrder(tx),
		awaitsChecks: g.readySince.IsZero() || now.Sub(g.readySince) < checkWait,
		restoring:    store.AwaitsWorkloads(tx),
		wouldDeny:    g.Firewalls.WouldDeny,
	}
	if audit := f.record.Audit; audit != nil {
		f.modeChanged = slices.ContainsFunc(store.SiteRevisions().Scan(tx), func(r *spec.SiteRevision) bool {
			return r.Revision > audit.Revision && !audits(&r.Config.Shared)
		})
	}
	if update != nil && update.State != api.Done {
		f.update = update.ID
	}
	if f.record.Revision == 0 && audits(&site.Config.Shared) {
		f.lostAudit = auditsByMigration(store.SiteRevisions().Scan(tx))
	}
	store.Configs().Scan(tx) // fills the cache
	for _, h := range hosts {
		if c := store.Configs().Peek(tx, h.ID); c != nil {
			f.hosts = append(f.hosts, readMigrant(tx, h, c))
		}
	}
	return f
}

func readMigrant(tx *store.Tx, h *api.Host, c *spec.Config) migrant {
	out := migrant{Host: h, config: c}
	if recorded := store.Differences().Peek(tx, h.ID); recorded != nil && audits(&c.Shared) {
		out.ownMode = lookup(parse(recorded.Patch), "firewall.mode") != nil
	}
	return out
}
