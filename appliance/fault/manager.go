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
	"roost/appliance/fault/catalogue"
	"roost/appliance/store"
)

// Config of a manager. Only Store is needed.
type Config struct {
	Store *store.Store
	// Votes tells who keeps the store, and Backups which copies there are of it. nil: nobody knows
	Votes   func(context.Context) (*api.StoreStatus, error)
	Backups func(context.Context) (*api.SiteStatus, error)
	// Learn adds what else the parts of the controller know now; nil: nothing
	Learn func(context.Context, *Facts)
	// Told returns the event up to which all receivers of alarms were told. nil: there are none
	Told func(*store.Tx) string
	// Steady measures delays, so it must not jump. nil: time.Now, whose differences are monotonic
	Steady func() time.Time
	Log    *slog.Logger
}

// Manager keeps the list of what is wrong.
type Manager struct {
	config Config
	turns  turns
	kept   kept

	mu      sync.Mutex // guards the fields below
	ages    ages
	alarms  []*api.Alarm // of the last round
	judged  *Kinds       // by which they were reviewed
	due     time.Time    // when time asks for something again, unless they change
	dueWall time.Time    // the same moment by the site's clock
	trimmed time.Time    // when old events were last dropped

	told  atomic.Int64          // events since then
	kinds atomic.Pointer[Kinds] // as the configurations had them last
}

// New makes a manager.
func New(config Config) *Manager {
	if config.Steady == nil {
		config.Steady = time.Now
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	return &Manager{config: config, ages: ages{}}
}

// TakeOver begins anew to measure delays, from the times in the records. Until now another controller did it.
func (m *Manager) TakeOver() {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.ages)
	m.alarms, m.due = nil, time.Time{}
}

// Ensure settles what the records show with the alarms that stand.
func (m *Manager) Ensure(ctx context.Context) error {
	facts := m.ask(ctx)
	var wrong map[Scope][]api.Condition
	var orphans []string
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		alarms := store.Alarms().Scan(tx)
		facts.read(tx, alarms)
		orphans = orphansAmong(alarms, facts.Hosts)
		wrong = facts.Conditions()
		known := cover(wrong, alarms, facts)
		maps.DeleteFunc(wrong, func(at Scope, conditions []api.Condition) bool {
			return !known[at] && len(conditions) == 0
		})
		return nil
	})
	if err != nil {
		return err
	}
	m.Learn(facts.kinds)
	if err := m.settle(ctx, wrong); err != nil {
		return err
	}
	return m.config.Store.Each(ctx, orphans, func(tx *store.Tx, id string) error {
		a := store.Alarms().Get(tx, id)
		if a != nil && a.State == api.Standing && store.Hosts().Get(tx, hostOf(a.Entity)) == nil {
			end(tx, a, nil)
		}
		return nil
	})
}

// orphansAmong returns the ids of the active alarms of forgotten hosts. These end without delay: the fault cannot
// return, and another host may get the name.
func orphansAmong(alarms []*api.Alarm, hosts []*api.Host) (ids []string) {
	known := map[string]bool{nowhere: true}
	for _, h := range hosts {
		known[h.ID] = true
	}
	for _, a := range alarms {
		if a.State == api.Standing && !known[hostOf(a.Entity)] {
			ids = append(ids, a.ID)
		}
	}
	return ids
}

// settle settles each scope. One that is more than a transaction holds takes several rounds.
func (m *Manager) settle(ctx context.Context, wrong map[Scope][]api.Condition) error {
	for range 16 {
		var changed []string
		err := m.config.Store.View(ctx, func(tx *store.Tx) error {
			changed = nil
			for at, conditions := range wrong {
				if tx.Settle(at.Source, at.Root, conditions) {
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
			if tx.Settle(at.Source, at.Root, wrong[at]) {
				more[at] = wrong[at]
			}
			return nil
		})
		if err != nil {
			return err
		}
		wrong = more
	}
	return nil
}

func (s Scope) String() string { return s.Source + " " + s.Root }

func scopeOf(name string) Scope {
	source, root, _ := strings.Cut(name, " ")
	return Scope{source, root}
}

// ask gets the facts that are not in the store. Those that nobody can tell now stay unknown, and clear nothing.
func (m *Manager) ask(ctx context.Context) *Facts {
	facts := &Facts{Kept: m.lasting()}
	if m.config.Votes != nil {
		if status, err := m.config.Votes(ctx); err == nil {
			facts.Store = status
		} else if ctx.Err() == nil {
			m.config.Log.Warn("cannot tell who keeps the store", "error", err)
		}
	}
	if m.config.Backups != nil {
		if status, err := m.config.Backups(ctx); err == nil {
			facts.Backup = &status.Backup
		} else if ctx.Err() == nil {
			m.config.Log.Warn("cannot tell which backups there are", "error", err)
		}
	}
	if m.config.Learn != nil {
		m.config.Learn(ctx, facts)
	}
	return facts
}

// read adds what the records hold.
func (f *Facts) read(tx *store.Tx, alarms []*api.Alarm) {
	f.Time, f.Site, f.kinds = tx.Now(), store.Sites().Get(tx, "site"), ReadKinds(tx)
	f.Hosts, f.Operators, f.Update = store.Hosts().Scan(tx), store.Operators().Scan(tx), store.Updates().Last(tx)
	f.Configs, f.problems = revisions(tx), configProblems(tx)
	f.Have = map[string]api.Severity{}
	for _, a := range alarms {
		own := len(a.Also) > 0 || !strings.HasPrefix(a.Source, "host/") // others are judged where they are found
		if own && a.State != api.Ended && a.Quiet.IsZero() {
			f.Have[a.Kind+" "+a.Entity] = a.Severity
		}
	}
}

// cover adds the scopes of alarms about what is no longer there: a forgotten host, an operator who left, the update
// before. Likewise those of hosts that tell of none any more. It returns the scopes that have alarms.
func cover(wrong map[Scope][]api.Condition, alarms []*api.Alarm, facts *Facts) map[Scope]bool {
	hosts, mute, known := map[string]bool{}, map[string]bool{}, map[Scope]bool{}
	for _, h := range facts.Hosts {
		hosts["host/"+h.ID] = true
		// after it went back to a release that knows no alarms
		mute["host/"+h.ID] = len(h.Supports) > 0 && !slices.Contains(h.Supports, api.Alarms)
	}
	var last Scope
	for _, a := range alarms {
		root := a.Root()
		if last.Source == a.Source && last.Root == root && len(a.Also) == 0 { // those of one root follow each other
			continue
		}
		last = Scope{a.Source, root}
		for _, source := range a.Sources() {
			at := Scope{source, root}
			if known[at] {
				continue
			}
			known[at] = true
			by := api.Condition{Entity: source}
			over := isForgotten(root, hosts) || isForgotten(source, hosts) || mute[by.Root()]
			if _, covered := wrong[at]; !covered && (source == fromRecords || over) {
				wrong[at] = nil
			}
		}
	}
	return known
}

// Advance does what time asks for: it makes alarms of conditions that last, ends alarms, tells of both in the event
// log, and drops old events.
func (m *Manager) Advance(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	steady, kinds := m.config.Steady(), m.kinds.Load()
	var due map[string]aged
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		if kinds == nil { // this controller has just started
			kinds = ReadKinds(tx)
			m.Learn(kinds)
		}
		due = m.review(store.Alarms().Scan(tx), kinds, steady, tx.Now())
		return nil
	})
	if err != nil {
		return err
	}
	err = m.config.Store.Each(ctx, slices.Sorted(maps.Keys(due)), func(tx *store.Tx, id string) error {
		a := store.Alarms().Get(tx, id)
		if a == nil || a.Revision != due[id].revision { // it has changed meanwhile, which leads to the next round
			return nil
		}
		step(tx, a, kinds.Of(a.Kind, a.Entity), due[id].age)
		return nil
	})
	m.told.Add(int64(len(due)))
	return errors.Join(err, m.trim(ctx, steady))
}

// step writes the next change that time makes to an alarm. The write leads to another round, for further ones.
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
		if next.Shelved = nil; a.State == api.Standing {
			change = unshelved
		}
	default:
		return
	}
	store.Alarms().Put(tx, next)
	if change != "" {
		tell(tx, next, change, nil)
	}
}

// aged is how old a revision of an alarm is.
type aged struct {
	revision int64
	age      time.Duration
}

// review returns, by their ids, the alarms of which time makes something else now. It looks at none as long as they are
// the same, none is due, and the site's clock was not set.
func (m *Manager) review(alarms []*api.Alarm, kinds *Kinds, steady, now time.Time) map[string]aged {
	idle := steady.Before(m.due) && (m.due.Sub(steady)-m.dueWall.Sub(now)).Abs() < skew
	if len(alarms) == 0 && len(m.ages) == 0 || same(alarms, m.alarms) && kinds == m.judged && idle {
		return nil
	}
	m.ages.forget(alarms)
	due, wait := map[string]aged{}, time.Hour
	for _, a := range alarms {
		age := m.ages.of(a, steady, now)
		left := min(lasts(a, kinds.Of(a.Kind, a.Entity))-age, shelvedFor(a, now))
		if isFuture(a, now) {
			left = 0
		}
		if left <= 0 {
			due[a.ID] = aged{a.Revision, age}
		}
		wait = min(wait, left)
	}
	m.alarms, m.judged, m.due, m.dueWall = alarms, kinds, steady.Add(wait), now.Add(wait)
	return due
}

// same reports whether nothing has changed between two calls of [store.Table.Scan].
func same(a, b []*api.Alarm) bool { return len(a) == len(b) && len(a) > 0 && &a[0] == &b[0] }
