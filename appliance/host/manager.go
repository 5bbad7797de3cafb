// Package host tracks the hosts in service: [Agent] sends a host's heartbeats, and [Manager] derives the host's states
// from them.
//
// A host reports its status every few seconds, and the answer holds the state that the site wants. The host opens the
// connection, so the site never has to reach a host behind a firewall. States are those of ITU-T X.731. The manager
// owns a host's operational and availability states from the first report with the host's own certificate; before
// that, package enrol owns them.
//
// The answer also says when the next report is due. That is on a whole second of the controller's clock, so that many
// hosts wake it once.
//
// Promises: a report that changes anything is stored before it is answered. A host that is silent for longer than the
// limit is marked offline within a second, regardless of the number of hosts and of changes of the controller's clock.
// After a restart, the controller waits one full limit before it marks any host offline. If most hosts fall silent
// together, each says so: the network has failed, not they. A silent host is left alone, and taken back when it
// reports.
//
// An operator can lock a host, restart it, or shut it down. [Manager] keeps the request and tells what is to be said
// against it; [Locks] and [Restarts] act on it on the host, through restarts of either side.
//
// Rejected: pushing orders to hosts, which needs a listener on every host and tells less about whether the host is
// alive; writing every heartbeat to the store, which would be most of its load with 200 hosts.
package host

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// Config of a manager. Store is needed.
type Config struct {
	Store   *store.Store
	Beat    time.Duration // interval of reports; 5 s when zero
	Offline time.Duration // silence after which a host is offline; 6 beats when zero
	// Now measures how long a host has been silent, so it must not jump. nil: time.Now, whose differences are
	// monotonic.
	Now func() time.Time
	Log *slog.Logger
}

// Manager derives the states of hosts from their reports.
type Manager struct {
	config Config
	ring   ring

	mu       sync.Mutex // guards the fields below
	started  time.Time
	heard    map[string]heard   // by host id
	contacts map[string]contact // likewise
	noted    time.Time          // when LastSeen was last written to the store
	outage   *outage            // of which hosts show the reason
}

// heard is the last report of a host.
type heard struct {
	at     time.Time
	vitals *api.Vitals
}

// New makes a manager.
func New(config Config) *Manager {
	if config.Beat == 0 {
		config.Beat = usualBeat
	}
	if config.Offline == 0 {
		config.Offline = 6 * config.Beat
	}
	if config.Now == nil {
		config.Now = time.Now
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	return &Manager{config: config, started: config.Now(), heard: map[string]heard{}, contacts: map[string]contact{}}
}

// Ensure marks silent hosts as offline, and records when the others last reported.
func (m *Manager) Ensure(ctx context.Context) error {
	now := m.config.Now()
	var changed []string
	var silent []silence
	known, installed := map[string]bool{}, 0
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		for _, h := range store.Hosts().Scan(tx) {
			known[h.ID] = true
			if h.Phase == api.InService {
				installed++
			}
			quiet := now.Sub(m.last(h.ID))
			if review(h, quiet, m.config.Offline, tx.Now()) != nil {
				changed = append(changed, h.ID)
			}
			if quiet > m.config.Offline && !isExpected(h) && m.isNews(h) {
				silent = append(silent, silence{h.ID, m.last(h.ID)})
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	together := m.note(findOutage(silent, installed, m.config.Offline), silent)
	if together != nil {
		changed = slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(changed, maps.Keys(together.hosts)))))
	}
	err = m.config.Store.Each(ctx, changed, func(tx *store.Tx, id string) error {
		h := store.Hosts().Get(tx, id)
		if h == nil {
			return nil
		}
		next := review(h, now.Sub(m.last(id)), m.config.Offline, tx.Now())
		if together != nil && together.hosts[id] && (next != nil || h.Availability == api.Offline) {
			next = cmp.Or(next, h)
			next.Reason = together.reason(tx.Now(), now.Sub(together.since))
		}
		if next != nil {
			store.Observe(tx, next, nil)
		}
		return nil
	})
	return errors.Join(err, m.see(ctx, now, known))
}

// isNews reports whether a silent host reported to this manager, or was online when the manager started. It is unknown
// when others fell silent.
func (m *Manager) isNews(h *api.Host) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, ok := m.heard[h.ID]
	return ok || h.Availability != api.Offline
}

// note remembers an outage, and returns it if its hosts do not show it yet. Hosts that return do not change the reason
// of the others.
func (m *Manager) note(found *outage, silent []silence) *outage {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.outage != nil && !slices.ContainsFunc(silent, func(s silence) bool { return m.outage.hosts[s.host] }) {
		m.outage = nil
	}
	if found == nil || m.outage != nil && len(found.hosts) <= len(m.outage.hosts) {
		return nil
	}
	m.outage = found
	return found
}

// see writes LastSeen of all hosts every 30 s, and forgets hosts that left the site.
func (m *Manager) see(ctx context.Context, now time.Time, known map[string]bool) error {
	fresh := map[string]heard{}
	m.mu.Lock()
	due := now.Sub(m.noted) >= coarse
	if due {
		for id, last := range m.heard {
			switch {
			case !known[id] && now.Sub(last.at) > coarse:
				delete(m.heard, id)
				delete(m.contacts, id)
			case known[id] && last.at.After(m.noted):
				fresh[id] = last
			}
		}
		m.noted = now
	}
	m.mu.Unlock()
	var listed *store.Tx
	var ids []string
	return m.config.Store.Each(ctx, slices.Sorted(maps.Keys(fresh)), func(tx *store.Tx, id string) error {
		if tx != listed {
			listed, ids = tx, store.Hosts().IDs(tx)
		}
		if _, there := slices.BinarySearch(ids, id); there {
			store.See(tx,
				store.Sighting{Host: id, LastSeen: tx.Now().Add(fresh[id].at.Sub(now)), Vitals: fresh[id].vitals})
		}
		return nil
	})
}

// last returns the time of a host's last report, or of the manager's start if there was none since.
func (m *Manager) last(id string) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	if last, ok := m.heard[id]; ok {
		return last.at
	}
	return m.started
}

func (m *Manager) hear(id string, vitals *api.Vitals) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.heard[id] = heard{m.config.Now(), vitals}
}
