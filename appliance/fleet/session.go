package fleet

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"net/http"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/fleet/charter"
	"roost/appliance/fleet/link"
	"roost/images/sleep"
)

const (
	maxRedial   = 5 * time.Minute
	sessionTime = 24 * time.Hour // time after which the site dials again, to follow DNS
	maxDesired  = 4 << 20        // bytes
	maxTask     = 64 << 10       // bytes of a task, without its order
)

// session is one link to the hub.
type session struct {
	*link.Client
	config link.Config // configuration for a second connection, which bulk transfers use

	calls *calls
}

// endsSession reports whether an error closes the link at once. After a site has left its fleet, [Manager.serve]
// drains the link first.
func endsSession(err error) bool { return err != nil && !errors.Is(err, errNoMembership) }

var errRedial = errors.New("the link is being renewed")

// keepLink dials the hub again and again, with full jitter.
func (m *Manager) keepLink(ctx context.Context) {
	instance := rand.Text()
	pace := &pace{least: m.config.Timing.Redial, down: time.Now()}
	for ctx.Err() == nil {
		began := time.Now()
		err := m.runSession(ctx, instance, pace)
		// A site that the hub refuses gets no desired state, but must follow a move to be readmitted later.
		if (errors.Is(err, link.ErrUnknownKey) || isFinal(err)) && m.followCharter(ctx) {
			continue
		}
		if api.Denied.In(err) {
			m.warn(ctx, "cannot check whether this controller was replaced", m.followAdmission(ctx))
		}
		m.mu.Lock()
		known := m.problem != nil
		served := m.session != nil
		m.session = nil
		if !errors.Is(err, errRedial) {
			m.problem = err
		}
		m.mu.Unlock()
		if !known && !errors.Is(err, errRedial) {
			m.warn(ctx, "the link to the hub is down; retrying", err)
		}
		if served {
			pace.served(began, time.Now(), err)
		} else if m.isUpdating(ctx) { // a trial may be waiting for the link
			pace.down = time.Now()
		}
		sleep.For(ctx, mathrand.N(pace.backoff(time.Now())))
	}
}

func (m *Manager) isUpdating(ctx context.Context) bool {
	latest, err := m.config.Updates.Latest(ctx)
	return err == nil && latest != nil && latest.State == api.Running
}

// followCharter looks for a newer charter at the known URLs, and reports whether it has accepted one.
func (m *Manager) followCharter(ctx context.Context) bool {
	r, err := m.load(ctx)
	if err != nil {
		return false
	}
	for _, base := range r.urls() {
		offered, err := m.config.Route().Charter(ctx, base)
		if err == nil && !charter.Same(offered, r.Documents.Charter) &&
			m.acceptDocuments(ctx, api.FleetDocuments{Charter: offered}) == nil {
			return true
		}
	}
	return false
}

// acceptDocuments stores the documents that are new. It writes nothing otherwise, so that a hub cannot fill the audit
// log by repeating them.
func (m *Manager) acceptDocuments(ctx context.Context, d api.FleetDocuments) error {
	unchanged := errors.New("the site has these documents")
	err := m.change(ctx, hub(), "accept documents of fleet", func(r *Record) error {
		before := r.Documents
		if err := r.accept(m.config.Site, d); err != nil || r.Documents != before {
			return err
		}
		return unchanged
	})
	if errors.Is(err, unchanged) {
		return nil
	}
	return err
}

// linkConfig returns the configuration of a link to the hub of a membership.
func (m *Manager) linkConfig(r *Record) (link.Config, error) {
	return r.linkConfig(m.config.Route(), m.config.Certificate)
}

func (r *Record) linkConfig(route link.Route, issue func() (*tls.Certificate, error)) (link.Config, error) {
	f, err := r.Open()
	if err != nil {
		return link.Config{}, err
	}
	own, err := issue()
	config := f.Link(route, own)
	config.URLs = r.urls()
	return config, err
}

// runSession serves one link until it fails. instance lets the hub detect two active controllers of one site.
func (m *Manager) runSession(ctx context.Context, instance string, pace *pace) error {
	r, err := m.load(ctx)
	if err != nil {
		return err
	}
	config, err := m.linkConfig(r)
	if err != nil {
		return err
	}
	s := &session{Client: link.NewClient(config), config: config}
	s.calls = newCalls(s.Client, "/v1/link/calls/", m.config.Connect, m.config.Log)
	defer s.calls.wait()
	defer s.Close()
	sent, err := m.sendReport(ctx, s, nil)
	if api.NotFound.In(err) { // the hub may have been restored from a backup that predates the site
		if err = s.Do(ctx, http.MethodPut, "/v1/link/documents", r.Documents, nil); err == nil {
			sent, err = m.sendReport(ctx, s, nil)
		}
	}
	if err != nil {
		return err
	}
	limited, cancel := context.WithCancel(ctx) // a deadline would replace the timeout of each request
	defer cancel()
	defer time.AfterFunc(sessionTime-mathrand.N(time.Hour), cancel).Stop()
	group, running := errgroup.WithContext(limited)
	interval := pace.heartbeat(api.HeartbeatInterval(r.HeartbeatSeconds))
	group.Go(func() error { return m.keepReporting(running, s, sent, interval) })
	group.Go(func() error { return m.follow(running, s, instance, r.Documents.Charter) })
	if err = group.Wait(); limited.Err() != nil {
		return errRedial
	}
	return err
}

// follow processes each desired state that the hub sends. The link depends on the charter that it was dialed with.
func (m *Manager) follow(ctx context.Context, s *session, instance string, dialed *api.SignedDocument) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	first := time.AfterFunc(link.Timeout, cancel)
	defer first.Stop()
	stream, err := s.Stream(ctx, http.MethodGet, "/v1/link/desired?keepsOrder=true&instance="+instance, nil)
	if err != nil {
		return err
	}
	defer stream.Close()
	lines := bufio.NewScanner(stream)
	lines.Buffer(nil, maxDesired)
	var last *api.Task // the task with an order in the last state; may be nil
	for lines.Scan() {
		first.Stop()
		var d api.Desired
		if err := json.Unmarshal(lines.Bytes(), &d); err != nil {
			return fmt.Errorf("cannot read the hub's desired state: %w", err)
		}
		if isOversized(d.Update) || isOversized(d.Configure) {
			return fmt.Errorf("cannot read the hub's desired state: a task is larger than %d bytes", maxTask)
		}
		if task := d.Configure; task != nil && task.Order == nil && last != nil && task.ID == last.ID {
			task.Order = last.Order
		}
		last = d.Configure
		if err := m.reconcile(ctx, s, &d, dialed); endsSession(err) {
			return err
		}
	}
	return errors.Join(errors.New("the hub has closed the link"), lines.Err())
}

// isOversized reports whether the unsigned parts of a task, which the site stores, are too large. task may be nil.
func isOversized(task *api.Task) bool {
	if task == nil {
		return false
	}
	text, _ := json.Marshal(api.Task{ID: task.ID, Releases: task.Releases}) // plain values always marshal
	return len(text) > maxTask
}

// reconcile takes documents before tasks and calls, so that those are checked against the newest list of people.
func (m *Manager) reconcile(ctx context.Context, s *session, d *api.Desired, dialed *api.SignedDocument) error {
	var refusal error
	d.Documents.Order = nil
	if d.Documents != (api.FleetDocuments{}) {
		refusal = m.acceptDocuments(ctx, d.Documents)
	}
	if refusal != nil && !api.Invalid.In(refusal) && !api.Conflict.In(refusal) {
		return refusal
	}
	r, err := m.load(ctx)
	if err != nil {
		return err
	}
	if !charter.Same(r.Documents.Charter, dialed) {
		return errRedial
	}
	if newer := r.Documents.NewerThan(r.Documents.Versions(), d.Versions); newer != (api.FleetDocuments{}) {
		m.warn(ctx, "cannot send newer documents to the hub",
			s.Do(ctx, http.MethodPut, "/v1/link/documents", newer, nil))
	}
	m.hasLinked.Store(true)
	m.mu.Lock()
	m.session = s
	m.problem = nil
	m.refusal = refusal
	m.backup = d.Backup
	m.update.assign(d.Update)
	m.order.assign(d.Configure)
	m.mu.Unlock()
	s.calls.answerNew(ctx, d.Calls, r.Allows(api.AllowReach))
	return nil
}

// linked returns the present session, or nil.
func (m *Manager) linked() *session {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.session
}

// Probe opens a new connection to the hub of a membership, and checks the hub's key. An existing link proves nothing,
// because it can outlive the name server, route or proxy that it was opened with.
func Probe(ctx context.Context, membership *api.FleetMembership, route link.Route) error {
	f, err := charter.Open(membership.Fleet, api.FleetDocuments{Charter: membership.Documents.Charter})
	if err != nil {
		return err
	}
	return ProbeURLs(ctx, f, route, slices.Concat(f.Charter.URLs, membership.FormerURLs)...)
}
