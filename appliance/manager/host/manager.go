// Package host tracks the hosts in service: [Agent] sends a host's heartbeats, and [Manager] derives the host's states
// from them.
//
// A host reports its status every few seconds, and the response holds its desired state. The host opens the
// connection, so the site never has to reach a host behind a firewall. The states are those of ITU-T X.731. The
// manager owns a host's operational and availability states from the first report with the host's own certificate;
// before that, package enroll owns them.
//
// The response also schedules the next report, aligned to a second of the controller's clock so that many hosts cause
// one wakeup.
//
// Promises: a report that changes anything is stored before it is answered. A host that misses its heartbeats for
// longer than the timeout is marked offline within a second, regardless of the number of hosts and of changes of the
// controller's clock. After a restart, the controller waits one full timeout before it marks any host offline. If most
// hosts stop reporting together, their reasons name a network fault as the likely cause. An offline host is not
// fenced, and rejoins when it reports.
//
// An operator can lock a host, restart it, or shut it down. [Manager] runs the prechecks and stores the request;
// [Locks] and [Restarts] carry it out on the host, across restarts of either side.
//
// A shutdown of the site is one record with a stage, which any active controller advances (shutdown_step.go). It names
// one boot of each host, so it never repeats. [SiteShutdowns] stops a host's workloads, and powers it off at the
// deadline even without the site. Locking the hosts instead would move workloads, and outlast the power failure.
//
// Rejected: pushing orders to hosts, which needs a listener on every host and is weaker evidence that the host is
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

// Config configures a [Manager]. Store is required.
type Config struct {
	Active   string // host ID of this controller
	Store    *store.Store
	Interval time.Duration // heartbeat interval; 5 s if zero
	Offline  time.Duration // time without a heartbeat after which a host is offline; 6 intervals if zero
	// Now measures the time since a host's last report, so it must not jump. If nil, it is time.Now, which is
	// monotonic.
	Now func() time.Time
	UPS func() api.UPSStatus // returns the state of the UPS; required if that can shut the site down
	Log *slog.Logger
}

// Manager derives the states of hosts from their reports.
type Manager struct {
	config Config
	ring   ring
	turns  networkTurns

	mu       sync.Mutex // guards the fields below
	started  time.Time
	reports  map[string]lastReport // reports by host ID
	contacts map[string]contact    // contacts by host ID
	flushed  time.Time             // time when LastSeen was last written to the store
	outage   *outage               // the outage that the hosts' reasons describe
}

// lastReport is the last report of a host.
type lastReport struct {
	at     time.Time
	vitals *api.Vitals
}

// New returns a manager.
func New(config Config) *Manager {
	if config.Interval == 0 {
		config.Interval = defaultInterval
	}
	if config.Offline == 0 {
		config.Offline = 6 * config.Interval
	}
	if config.Now == nil {
		config.Now = time.Now
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	return &Manager{
		config: config, started: config.Now(), reports: map[string]lastReport{}, contacts: map[string]contact{},
	}
}

// Ensure marks hosts without heartbeats as offline, and records when the others were last seen. It also advances a
// shutdown of the site.
func (m *Manager) Ensure(ctx context.Context) error {
	now := m.config.Now()
	var changed []string
	var silent []silence
	known := map[string]bool{}
	installed := 0
	err := m.config.Store.LeaseView(ctx, func(tx *store.Tx) error {
		for _, h := range store.Hosts().Scan(tx) {
			known[h.ID] = true
			if h.Phase == api.InService {
				installed++
			}
			quiet := now.Sub(m.last(h.ID))
			if review(h, quiet, m.config.Offline, tx.Now()) != nil {
				changed = append(changed, h.ID)
			}
			if quiet > m.config.Offline && !isExpected(h) && m.wasOnline(h) {
				silent = append(silent, silence{h.ID, m.last(h.ID)})
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	newOutage := m.recordOutage(findOutage(silent, installed, m.config.Offline), silent)
	if newOutage != nil {
		changed = slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(changed, maps.Keys(newOutage.hosts)))))
	}
	err = m.config.Store.Each(ctx, changed, func(tx *store.Tx, id string) error {
		h := store.Hosts().Get(tx, id)
		if h == nil {
			return nil
		}
		next := review(h, now.Sub(m.last(id)), m.config.Offline, tx.Now())
		if newOutage != nil && newOutage.hosts[id] && (next != nil || h.Availability == api.Offline) {
			next = cmp.Or(next, h)
			next.SetReason("", newOutage.reason(tx.Now(), now.Sub(newOutage.since)))
		}
		if next != nil {
			store.Observe(tx, next, nil)
		}
		return nil
	})
	return errors.Join(err, m.advanceShutdown(ctx), m.flushLastSeen(ctx, now, known))
}

// wasOnline reports whether a silent host reported to this manager, or was online when the manager started. For other
// hosts, the time of the last report is unknown.
func (m *Manager) wasOnline(h *api.Host) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, ok := m.reports[h.ID]
	return ok || h.Availability != api.Offline
}

// recordOutage records an outage, and returns it if the reasons of its hosts must be updated. Hosts that return do not
// change the reason of the others.
func (m *Manager) recordOutage(found *outage, silent []silence) *outage {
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

// flushLastSeen writes LastSeen of all hosts every 30 s, and drops the state of removed hosts.
func (m *Manager) flushLastSeen(ctx context.Context, now time.Time, known map[string]bool) error {
	fresh := map[string]lastReport{}
	m.mu.Lock()
	due := now.Sub(m.flushed) >= lastSeenInterval
	if due {
		for id, last := range m.reports {
			switch {
			case !known[id] && now.Sub(last.at) > lastSeenInterval:
				delete(m.reports, id)
				delete(m.contacts, id)
			case known[id] && last.at.After(m.flushed):
				fresh[id] = last
			}
		}
		m.flushed = now
	}
	m.mu.Unlock()
	var listed *store.Tx
	var ids []string
	return m.config.Store.Each(ctx, slices.Sorted(maps.Keys(fresh)), func(tx *store.Tx, id string) error {
		if tx != listed {
			listed = tx
			ids = store.Hosts().IDs(tx)
		}
		if _, there := slices.BinarySearch(ids, id); there {
			store.SetLastSeen(tx, id, tx.Now().Add(fresh[id].at.Sub(now)), fresh[id].vitals)
		}
		return nil
	})
}

// last returns the time of a host's last report, or of the manager's start if there was none since.
func (m *Manager) last(id string) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	if last, ok := m.reports[id]; ok {
		return last.at
	}
	return m.started
}

func (m *Manager) markSeen(id string, vitals *api.Vitals) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reports[id] = lastReport{m.config.Now(), vitals}
}
