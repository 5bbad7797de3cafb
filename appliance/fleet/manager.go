// Package fleet is a site's side of its fleet: it dials the hub, reports, and reconciles the site with what the hub
// wants, as far as the site's membership allows.
//
// The hub is not trusted. Documents are verified against the pinned fleet key, releases against the site's own release
// keys, and calls end at a service that authenticates the caller itself.
//
// Promises: a site without a membership does nothing and contacts no one. A task is recorded before it begins, and
// then finishes without the hub. A change that leaves the site unable to reach the hub is undone, by whichever way it
// has arrived, unless the link was down before it. An order begins only when the site has its packages, and is rolled
// back if one of its applications fails.
//
// A controller without quorum runs a [DiagnosticLink] instead of the [Manager].
//
// The package reaches the site only through [Config], so that thousands of simulated sites can run it in one process.
package fleet

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/link"
	"roost/appliance/trust"
	"roost/images/sleep"
)

// Config connects a [Manager] to its site. All fields but Route, Timing and Log are required.
type Config struct {
	Site        string // site ID
	Records     Records
	Updates     Updates
	Releases    Releases
	Configs     Configs
	Paths       Paths
	Packages    Packages
	Certificate func() (*tls.Certificate, error) // issues the certificate of a link
	// Sign signs a document with a CA of the site.
	Sign func(kind string, document []byte) (*trust.Signature, error)
	// Observe returns a report with the hosts and alarms of the site.
	Observe func(context.Context) (*api.FleetReport, error)
	// Applications returns the state of the site's applications.
	Applications func(context.Context) (*api.Applications, error)
	// Raise receives the complete set of problems, by kind of alarm, whenever it changes.
	Raise func(ctx context.Context, problems map[string]string) error
	// Connect connects to one of [api.CallTargets].
	Connect func(ctx context.Context, target string) (net.Conn, error)
	// Backup creates a backup of the site, or returns nil if it has none. uploaded records that the hub has it.
	Backup func(context.Context) (file *os.File, uploaded func(context.Context) error, err error)

	Route  func() link.Route // returns the present way to the hub; nil: direct
	Timing Timing
	Log    *slog.Logger
}

// Timing holds the intervals of a [Manager]. A zero field has its default.
type Timing struct {
	Poll    time.Duration // pause between observations of the site; 5 s
	Redial  time.Duration // upper limit of the first delay after a lost link; 10 s
	Retry   time.Duration // pause before a failed download or upload, or a refused start, is repeated; 30 s
	Confirm time.Duration // time for hosts to apply a change, before the link is tested; 2 min
	// Time after which a change is undone if that test still fails, or a move is given up; 10 min.
	Deadline time.Duration
	Diagnose time.Duration // time without quorum after which a controller opens its [DiagnosticLink]; 2 min
}

func (t Timing) withDefaults() Timing {
	t.Poll = cmp.Or(t.Poll, 5*time.Second)
	t.Redial = cmp.Or(t.Redial, 10*time.Second)
	t.Retry = cmp.Or(t.Retry, 30*time.Second)
	t.Confirm = cmp.Or(t.Confirm, 2*time.Minute)
	t.Deadline = cmp.Or(t.Deadline, trialDeadline)
	t.Diagnose = cmp.Or(t.Diagnose, api.DiagnosticDelay)
	return t
}

// Kinds of alarm.
const (
	unreachable = "hub-unreachable"
	refused     = "hub-request-refused"
	undone      = "change-undone"
	formerURL   = "hub-url-outdated"
	moveFailed  = "fleet-move-failed"
)

// Manager runs on the active controller.
type Manager struct {
	config  Config
	changed signal // the membership was changed
	report  signal // the report may have changed
	moving  signal // a move has begun
	update  lane
	order   lane
	trial   trial
	staged  stagedOrder // used only by the loop of the orders

	hasLinked atomic.Bool

	copying   chan struct{}   // has an element while packages are copied
	working   sync.Mutex      // held while a task or a move begins, a move ends, or an order changes the site
	uploading sync.Mutex      // held while a backup is uploaded
	outgoing  *outgoingBackup // guarded by uploading; nil unless an upload has failed

	mu      sync.Mutex // guards the fields below, and those of the lanes
	session *session   // nil while the link is down
	problem error      // why the link is down
	refusal error      // why the hub's last documents were refused
	backup  time.Time  // arrival of the newest backup at the hub

	moveProblem string // why the move on trial has not succeeded yet
}

// New returns a manager.
func New(config Config) *Manager {
	config.Timing = config.Timing.withDefaults()
	if config.Route == nil {
		config.Route = func() link.Route { return link.Route{} }
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	m := &Manager{config: config, changed: newSignal(), report: newSignal(), moving: newSignal()}
	m.copying = make(chan struct{}, 1)
	m.update.wake = newSignal()
	m.order.wake = newSignal()
	return m
}

// Run serves the site's membership until ctx ends. It always returns nil: a site does not depend on its hub.
func (m *Manager) Run(ctx context.Context) error {
	for served := false; ctx.Err() == nil; {
		select {
		case <-m.changed: // the record is read after it
		default:
		}
		r, err := m.config.Records.Load(ctx)
		if err == nil && served && (r == nil || r.Offline) {
			err = m.config.Raise(ctx, nil)
		}
		switch {
		case err != nil:
			m.warn(ctx, "cannot read the membership in a fleet; retrying", err)
			sleep.For(ctx, m.config.Timing.Poll)
		case r == nil || r.Offline:
			served = false
			select {
			case <-m.changed:
			case <-ctx.Done():
			}
		default:
			served = true
			m.serve(ctx)
		}
	}
	return nil
}

// serve runs all loops until the membership changes.
func (m *Manager) serve(ctx context.Context) {
	// After a restore of the site, its operators may differ from the record.
	m.warn(ctx, "cannot update the fleet's operators", m.change(ctx, hub(), "", func(*Record) error { return nil }))
	m.restartTrial()
	_, _, err := m.observe(ctx) // the record still has the link of the last active controller
	m.warn(ctx, "cannot record the state of the link", err)
	serving, cancel := context.WithCancel(ctx)
	var loops sync.WaitGroup
	loops.Go(func() { m.keepLink(serving) })
	loops.Go(func() { m.runLane(serving, &m.update, m.reconcileUpdate) })
	loops.Go(func() { m.runLane(serving, &m.order, m.reconcileOrder) })
	loops.Go(func() { m.watch(serving) })
	loops.Go(func() { m.keepPackages(serving) })
	loops.Go(func() { m.dropFormerURLs(serving) })
	var moved *testedMove
	loops.Go(func() {
		moved = m.awaitMove(serving)
		if moved != nil {
			m.changed.notify()
		}
	})
	select {
	case <-m.changed:
		if s := m.linked(); s != nil {
			s.calls.drain(ctx) // the response to the change may travel through the link
		}
	case <-ctx.Done():
	}
	cancel()
	loops.Wait()
	if moved != nil {
		m.warn(ctx, "cannot complete the move to another fleet; retrying", m.completeMove(ctx, moved))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.problem = nil
	m.refusal = nil
	m.update.forget()
	m.order.forget()
}

func (m *Manager) warn(ctx context.Context, message string, err error) {
	if err != nil && ctx.Err() == nil {
		m.config.Log.Warn(message, "error", err)
	}
}

// signal wakes one loop. Notifications are merged.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// wait returns after a notification or the timeout, and reports whether ctx is still active.
func (s signal) wait(ctx context.Context, timeout time.Duration) bool {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-s:
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
