package application

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/application/helm"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images/sleep"
)

// Config is the configuration of a [Manager]. All fields are required.
type Config struct {
	Store *store.Store
	// Site returns the site configuration with its passwords, or nil.
	Site func(*store.Tx) *spec.SiteRevision
	// Configure replaces one entry in the given revision of the site configuration.
	Configure  func(ctx context.Context, by store.Actor, revision int64, name string, entry spec.Application) error
	Registry   Registry
	Kubernetes Access
	Helm       func(context.Context, *helm.Job, io.Reader) error // see [helm.Run]
	// Flush writes the cache of a claim to its storage.
	Flush func(ctx context.Context, namespace, claim string) error
	Log   *slog.Logger
}

const (
	interval        = 2 * time.Second  // between rounds, at a site with applications
	retryInterval   = 5 * time.Second  // between workers of an application that must wait
	observeInterval = 10 * time.Second // between checks of the pods
	maxWorkers      = 3                // each may run Helm, which takes 100 MB or more
)

// Manager installs the applications of the site configuration.
type Manager struct {
	config  Config
	cluster cluster
	now     func() time.Time
	slots   chan struct{} // has an element for each worker

	mu    sync.Mutex
	notes map[string]note // notes by application
}

// note is what the active controller has in memory about an application.
type note struct {
	busy    bool      // a goroutine works on it
	due     time.Time // earliest time for the next one
	serial  int64     // serial of the record to which the two reasons refer
	waiting string    // why its next step has failed
	unready string    // why its pods are not ready
}

// New returns a manager.
func New(config Config) *Manager {
	return &Manager{
		config: config, now: time.Now,
		cluster: &kubernetes{access: config.Kubernetes, run: config.Helm, flush: config.Flush, log: config.Log},
		slots:   make(chan struct{}, maxWorkers), notes: map[string]note{},
	}
}

func actor() store.Actor { return store.Actor{Name: "manager/application"} }

// state is the applications of a site at one moment.
type state struct {
	site     *spec.SiteRevision
	records  map[string]*record
	removals map[string]*store.ApplicationRemoval
	emptied  int64
	hold     string
	quiet    bool // a restored site still waits for its workloads
}

func (m *Manager) read(tx *store.Tx) *state {
	s := &state{site: cmp.Or(m.config.Site(tx), &spec.SiteRevision{Config: &spec.SiteConfig{}})}
	s.records = map[string]*record{}
	for _, name := range records().IDs(tx) {
		s.records[name] = records().Get(tx, name)
	}
	if len(s.names()) == 0 {
		return s
	}
	s.removals = map[string]*store.ApplicationRemoval{}
	for name := range s.records {
		s.removals[name] = store.ApplicationRemovals().Get(tx, name)
	}
	s.emptied = store.Placement(tx).Emptied
	s.quiet = store.AwaitsWorkloads(tx)
	switch noHelm := api.CheckHelm(store.Hosts().Scan(tx)); {
	case store.AwaitsData(tx):
		s.hold = "the site waits for its data; see roost backup status"
	case s.site.Config.Kubernetes == nil:
		s.hold = "the site has no Kubernetes"
	case noHelm != nil:
		s.hold = noHelm.Error()
	}
	return s
}

func (m *Manager) load(ctx context.Context) (s *state, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		s = m.read(tx)
		return nil
	})
	return s, err
}

// names returns the applications that have an entry or a record, sorted.
func (s *state) names() []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(s.records)), maps.Keys(s.site.Config.Applications))
	slices.Sort(names)
	return slices.Compact(names)
}

func (s *state) of(name string) (*record, *facts) {
	f := &facts{revision: s.site.Revision, removal: s.removals[name], emptied: s.emptied, hold: s.hold}
	if entry, listed := s.site.Config.Applications[name]; listed {
		f.entry = &entry
	}
	if k := s.site.Config.Kubernetes; k != nil {
		f.security = k.PodSecurity
	}
	return cmp.Or(s.records[name], &record{}), f
}

// Run reconciles the applications until ctx ends. Without any, it only waits for a change of the configuration.
func (m *Manager) Run(ctx context.Context) error {
	var workers sync.WaitGroup
	defer workers.Wait()
	m.config.Store.Follow(ctx, []string{"siteconfig"}, 0, time.Hour, func(ctx context.Context) {
		for {
			active, err := m.round(ctx, &workers)
			if err != nil && ctx.Err() == nil {
				m.config.Log.Warn("cannot reconcile the applications; retrying", "error", err)
			}
			if !active && err == nil || !sleep.For(ctx, interval) {
				return
			}
		}
	})
	return nil
}

// round starts a goroutine for each application that is due, and reports whether the site has any.
func (m *Manager) round(ctx context.Context, workers *sync.WaitGroup) (active bool, err error) {
	s, err := m.load(ctx)
	if err != nil {
		return false, err
	}
	for _, name := range s.names() {
		r, f := s.of(name)
		idle := next(r, f, "") == stepNone
		if !m.claim(name, idle) {
			continue
		}
		if idle {
			workers.Go(func() { m.setNote(name, m.observe(ctx, name, r)) })
		} else {
			workers.Go(func() { m.work(ctx, name) })
		}
	}
	return len(s.names()) > 0, m.reportAlarms(ctx, s)
}

// claim reports whether a goroutine may start for an application. Only a first step need not wait for its time.
func (m *Manager) claim(name string, idle bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.notes[name]
	if n.busy || time.Now().Before(n.due) && (idle || n.waiting != "") {
		return false
	}
	n.busy = true
	m.notes[name] = n
	return true
}

func (m *Manager) setNote(name string, n note) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.notes[name] = n
	if n == (note{}) {
		delete(m.notes, name)
	}
}

// noteOf returns the note about a record.
func (m *Manager) noteOf(name string, r *record) note {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := m.notes[name]; n.serial == r.Serial {
		return n
	}
	return note{}
}

// observe returns the note of an application at rest.
func (m *Manager) observe(ctx context.Context, name string, r *record) note {
	n := note{serial: r.Serial}
	if r.Running != nil {
		var err error
		n.unready, err = m.cluster.unready(ctx, target{name, &r.Running.Entry})
		if err != nil {
			n.unready = "cannot check its pods: " + err.Error()
		}
	}
	n.due = time.Now().Add(observeInterval)
	return n
}

// work performs the steps of an application, until it needs none or must wait.
func (m *Manager) work(ctx context.Context, name string) {
	var n note
	defer func() { m.setNote(name, n) }()
	select {
	case m.slots <- struct{}{}:
		defer func() { <-m.slots }()
	case <-ctx.Done():
		return
	}
	w := &worker{name: name, token: rand.Text(), cluster: m.cluster, registry: m.config.Registry, now: m.now}
	for {
		s, err := m.load(ctx)
		if err != nil {
			return
		}
		r, f := s.of(name)
		step := next(r, f, w.token)
		if step == stepNone || step == stepForget && s.records[name] == nil {
			return
		}
		changed, err := w.perform(ctx, step, *r, f)
		if err == nil && changed != nil && !changed.isBusy() { // it must not count as ready before its pods are
			n = m.observe(ctx, name, changed)
			n.serial++ // as save does
			m.setNote(name, note{busy: true, serial: n.serial, unready: n.unready})
		}
		if err == nil {
			err = m.save(ctx, name, r, changed)
		}
		if err != nil && ctx.Err() == nil {
			n = m.postpone(name, r, f, err)
		}
		if err != nil {
			return
		}
	}
}

// postpone returns the note of an application whose step has failed, and logs a new reason.
func (m *Manager) postpone(name string, r *record, f *facts, err error) note {
	entries := []*spec.Application{f.entry, entryOf(r.installed())}
	if r.Attempt != nil {
		entries = append(entries, &r.Attempt.Version.Entry)
	}
	reason := api.Sanitize(concealer(entries...).Replace(err.Error()), maxReason)
	if reason != m.noteOf(name, r).waiting {
		m.config.Log.Info("application waits", "application", name, "reason", reason)
	}
	pause := retryInterval
	if isFinal(err) { // such as that of an uninstallation
		pause = time.Minute
	}
	return note{serial: r.Serial, waiting: reason, due: time.Now().Add(pause)}
}

// save replaces a record, or deletes it if next is nil.
func (m *Manager) save(ctx context.Context, name string, have, next *record) error {
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		if cmp.Or(records().Get(tx, name), &record{}).Serial != have.Serial {
			return errors.New("its record has changed meanwhile")
		}
		audit(tx, name, have, next)
		if next == nil {
			records().Delete(tx, name)
		} else {
			put(tx, name, *next)
		}
		return ctx.Err()
	})
	return err
}

func put(tx *store.Tx, name string, r record) {
	r.Schema = 1
	r.Serial++
	records().PutAs(tx, name, &r)
}

// audit records the changes of a record that concern the release.
func audit(tx *store.Tx, name string, have, next *record) {
	switch subject := "application/" + name; {
	case next == nil && have.Removing:
		tx.Audit(actor(), "uninstall application", subject, "its claims remain")
	case next == nil:
	case next.Running != nil && next.Running != have.Running:
		tx.Audit(actor(), "install application", subject, next.Running.public().String())
	case next.Failure != nil && (have.Failure == nil || !next.Failure.Time.Equal(have.Failure.Time)):
		detail := next.Failure.Version.public().String() + ": " + next.Failure.Reason
		tx.AuditResult(actor(), "install application", subject, "failed", detail)
	case have.Restore != nil && next.RestoreError != "":
		tx.AuditResult(actor(), "restore application", subject, "failed", next.RestoreError)
	case have.Attempt != nil && have.Attempt.Phase == reverting:
		tx.Audit(actor(), "roll back application", subject, "to "+next.Running.public().String())
	}
}
