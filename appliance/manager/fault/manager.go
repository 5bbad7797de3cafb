package fault

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/store"
)

// Config configures a [Manager]. Only Store is required.
type Config struct {
	Store *store.Store
	// Votes returns the status of the store's members, and Backups that of the backups. If nil, the status is unknown.
	Votes   func(context.Context) (*api.StoreStatus, error)
	Backups func(context.Context) (*api.SiteStatus, error)
	// Collect adds the controller's in-memory state to the facts. It may be nil.
	Collect func(context.Context, *Facts)
	// Operations returns the changes of components that are in progress. It may be nil.
	Operations func(*store.Tx) []api.Operation
	// FirewallAudit describes the coming enforcement of the firewall, or returns "". It may be nil.
	FirewallAudit func(*store.Tx) string
	// BMC returns the record of a host's BMC, or nil. It may be nil.
	BMC func(tx *store.Tx, host string) *api.BMC
	// Delivered returns the ID of the last event that all receivers have received. It is nil if there are no
	// receivers.
	Delivered func(*store.Tx) string
	// Monotonic is the clock that measures delays; it must not jump. The default is time.Now.
	Monotonic func() time.Time
	Log       *slog.Logger
}

// Manager maintains the site's alarms and event log.
type Manager struct {
	config     Config
	sequencers sequencers
	buffer     buffer

	mu      sync.Mutex         // guards the fields below
	reviews map[string]*review // last review of each range of alarms, by its prefix
	trimmed time.Time          // time when old events were last dropped

	untrimmed atomic.Int64          // events logged since trimmed
	kinds     atomic.Pointer[Kinds] // latest overrides
}

// New returns a manager.
func New(config Config) *Manager {
	if config.Monotonic == nil {
		config.Monotonic = time.Now
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	return &Manager{config: config}
}

// TakeOver resets the delay timers to the stored times. It is called when this controller becomes active.
func (m *Manager) TakeOver() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reviews = nil
}

// Ensure reconciles the stored alarms with the conditions that follow from the site's records.
func (m *Manager) Ensure(ctx context.Context) error {
	facts := m.gatherFacts(ctx)
	var byScope map[Scope][]api.Condition
	var orphans []string
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		ranges := digests(tx)
		facts.read(tx, ranges)
		if m.config.Operations != nil {
			facts.Operations = m.config.Operations(tx)
			facts.Departures = store.Placement(tx).Departures
		}
		if m.config.FirewallAudit != nil {
			facts.FirewallAudit = m.config.FirewallAudit(tx)
		}
		if m.config.BMC != nil {
			facts.BMC = func(host string) *api.BMC { return m.config.BMC(tx, host) }
		}
		orphans = orphansAmong(ranges, facts.Hosts)
		byScope = facts.Conditions()
		known := addStaleScopes(byScope, ranges, facts)
		maps.DeleteFunc(byScope, func(at Scope, conditions []api.Condition) bool {
			return !known[at] && len(conditions) == 0
		})
		return nil
	})
	if err != nil {
		return err
	}
	m.SetKinds(facts.kinds)
	if err := m.reconcile(ctx, byScope); err != nil {
		return err
	}
	return m.config.Store.Each(ctx, orphans, func(tx *store.Tx, id string) error {
		a := store.Alarms().Get(tx, id)
		if a != nil && a.State == api.Active && store.Hosts().Get(tx, hostOf(a.Entity)) == nil {
			clearNow(tx, a, nil)
		}
		return nil
	})
}

// orphansAmong returns the IDs of the active alarms of removed hosts. They clear without delay, because the fault
// cannot recur and another host may reuse the name.
func orphansAmong(ranges []*digest, hosts []*api.Host) (ids []string) {
	known := map[string]bool{noHost: true}
	for _, h := range hosts {
		known[h.ID] = true
	}
	for _, d := range ranges {
		if !slices.ContainsFunc(d.hosts, func(id string) bool { return !known[id] }) {
			continue
		}
		for _, a := range d.alarms {
			if a.State == api.Active && !known[hostOf(a.Entity)] {
				ids = append(ids, a.ID)
			}
		}
	}
	return ids
}

// reconcile reconciles each scope. A scope that exceeds one transaction takes several rounds.
func (m *Manager) reconcile(ctx context.Context, byScope map[Scope][]api.Condition) error {
	for range 16 {
		var changed []string
		err := m.config.Store.View(ctx, func(tx *store.Tx) error {
			changed = nil
			for at, conditions := range byScope {
				if tx.Reconcile(at.Source, at.Root, conditions) {
					changed = append(changed, at.String())
				}
			}
			return nil
		})
		if err != nil || len(changed) == 0 {
			return err
		}
		slices.Sort(changed)
		more := map[Scope][]api.Condition{}
		err = m.config.Store.Each(ctx, changed, func(tx *store.Tx, name string) error {
			at := scopeOf(name)
			if tx.Reconcile(at.Source, at.Root, byScope[at]) {
				more[at] = byScope[at]
			}
			return nil
		})
		if err != nil {
			return err
		}
		byScope = more
	}
	return nil
}

func (s Scope) String() string { return s.Source + " " + s.Root }

func scopeOf(name string) Scope {
	source, root, _ := strings.Cut(name, " ")
	return Scope{source, root}
}

// gatherFacts collects the facts that are not in the store. Unavailable facts stay unknown and clear no alarms.
func (m *Manager) gatherFacts(ctx context.Context) *Facts {
	facts := &Facts{Buffered: m.activeBuffered()}
	if m.config.Votes != nil {
		if status, err := m.config.Votes(ctx); err == nil {
			facts.Store = status
		} else if ctx.Err() == nil {
			m.config.Log.Warn("cannot read the status of the store's members", "error", err)
		}
	}
	if m.config.Backups != nil {
		if status, err := m.config.Backups(ctx); err == nil {
			facts.Backup = &status.Backup
		} else if ctx.Err() == nil {
			m.config.Log.Warn("cannot read the backup status", "error", err)
		}
	}
	if m.config.Collect != nil {
		m.config.Collect(ctx, facts)
	}
	return facts
}

// read adds the facts from the store.
func (f *Facts) read(tx *store.Tx, ranges []*digest) {
	f.Time = tx.Now()
	f.Site = store.Sites().Get(tx, "site")
	f.kinds = ReadKinds(tx)
	f.Hosts = store.Hosts().Scan(tx)
	f.Update = store.Updates().Last(tx)
	f.Groups = store.ServiceGroups().Scan(tx)
	f.Exposures = store.Placement(tx).Secrets.Exposures
	f.Configs = revisions(tx)
	f.problems = configProblems(tx)
	if site := store.SiteRevisions().Last(tx); site != nil {
		f.config = site.Config
	}
	f.site = store.Topology(tx)
	f.model = nil
	f.Current = map[string]api.Severity{}
	for _, d := range ranges {
		for _, a := range d.measured {
			f.Current[a.Kind+" "+a.Entity] = a.Severity
		}
	}
}

// addStaleScopes adds empty scopes for alarms whose entity no longer exists (a removed host, or an earlier
// update), and for the cluster-wide alarms of a lost coordinator. It returns the scopes that have alarms.
func addStaleScopes(byScope map[Scope][]api.Condition, ranges []*digest, facts *Facts) map[Scope]bool {
	hosts := map[string]bool{}
	known := map[Scope]bool{}
	byID := map[string]*api.Host{}
	for _, h := range facts.Hosts {
		hosts["host/"+h.ID] = true
		byID[h.ID] = h
	}
	for _, d := range ranges {
		for _, at := range d.scopes {
			known[at] = true
			stale := isForgotten(at.Root, hosts) || isForgotten(at.Source, hosts) ||
				facts.succeeded(byID[hostOf(at.Source)], at.Root)
			if _, covered := byScope[at]; !covered && (at.Source == fromRecords || stale) {
				byScope[at] = nil
			}
		}
	}
	return known
}

// Advance applies the time-based transitions that are due: it raises and clears alarms, logs these changes, and drops
// expired events.
func (m *Manager) Advance(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	monotonic := m.config.Monotonic()
	kinds := m.kinds.Load()
	var due map[string]aged
	err := m.config.Store.LeaseView(ctx, func(tx *store.Tx) error {
		if kinds == nil { // this controller has just started
			kinds = ReadKinds(tx)
			m.SetKinds(kinds)
		}
		due = m.review(digests(tx), kinds, monotonic, tx.Now())
		return nil
	})
	if err != nil {
		return err
	}
	err = m.config.Store.Each(ctx, slices.Sorted(maps.Keys(due)), func(tx *store.Tx, id string) error {
		a := store.Alarms().Get(tx, id)
		if a == nil || a.Revision != due[id].revision { // changed since the review, which triggers another round
			return nil
		}
		step(tx, a, kinds.Of(a.Kind, a.Entity), due[id].age)
		return nil
	})
	m.untrimmed.Add(int64(len(due)))
	return errors.Join(err, m.trim(ctx, monotonic))
}

// step writes the next time-based transition of an alarm. The write triggers another round for further transitions.
func step(tx *store.Tx, a *api.Alarm, kind catalogue.Kind, age time.Duration) {
	next, change := advance(a, kind, age, tx.Now())
	switch {
	case next == nil:
		store.Alarms().Delete(tx, a.ID)
		return
	case next != a:
	case isFuture(a, tx.Now()):
		rewind(next, tx.Now())
	case shelvedFor(a, tx.Now()) <= 0:
		next.Shelved = nil
		if a.State == api.Active {
			change = unshelved
		}
	default:
		return
	}
	store.Alarms().Put(tx, next)
	if change != "" {
		logChange(tx, next, change, nil)
	}
}

// aged is the age of one revision of an alarm.
type aged struct {
	revision int64
	age      time.Duration
}

// review is the result of checking a range of alarms for time-based transitions.
type review struct {
	digest  *digest
	kinds   *Kinds
	ages    ages
	due     time.Time // next transition, on the monotonic clock
	dueWall time.Time // the same moment on the wall clock
}

// review returns the alarms that have a transition due, by ID. It skips a range if its alarms are unchanged, nothing
// is due, and the wall clock has not been set.
func (m *Manager) review(ranges []*digest, kinds *Kinds, monotonic, now time.Time) map[string]aged {
	due := map[string]aged{}
	reviews := make(map[string]*review, len(ranges))
	for _, d := range ranges {
		r := m.reviews[d.prefix]
		if r == nil {
			r = &review{ages: ages{}}
		}
		reviews[d.prefix] = r
		idle := monotonic.Before(r.due) && (r.due.Sub(monotonic)-r.dueWall.Sub(now)).Abs() < skew
		if r.digest != d || r.kinds != kinds || !idle {
			r.digest = d
			r.kinds = kinds
			r.collect(due, monotonic, now)
		}
	}
	m.reviews = reviews
	return due
}

// collect adds the alarms that have a transition due, and notes the time of the next one.
func (r *review) collect(due map[string]aged, monotonic, now time.Time) {
	r.ages.prune(r.digest.alarms)
	wait := time.Hour
	for _, a := range r.digest.alarms {
		age := r.ages.of(a, monotonic, now)
		left := min(transitionAge(a, r.kinds.Of(a.Kind, a.Entity))-age, shelvedFor(a, now))
		if isFuture(a, now) {
			left = 0
		}
		if left <= 0 {
			due[a.ID] = aged{a.Revision, age}
		}
		wait = min(wait, left)
	}
	r.due = monotonic.Add(wait)
	r.dueWall = now.Add(wait)
}
