package notify

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"reflect"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux/egress"
	"roost/appliance/manager/fault"
	"roost/appliance/store"
	"roost/images/sleep"
)

const (
	heartbeatInterval = 5 * time.Minute
	heartbeatRetry    = 30 * time.Second // pause after a failed heartbeat

	// The backoff doubles from minBackoff to maxBackoff. After a day of failures it is longBackoff.
	minBackoff  = 5 * time.Second
	maxBackoff  = 10 * time.Minute
	longBackoff = time.Hour
	day         = 24 * time.Hour
)

// Config configures a [Manager]. Only Store is required.
type Config struct {
	Store *store.Store
	Zone  *time.Location // time zone of the daily summary; the default is local time
	// Allow checks an address before connecting to it. The default allows any address of another machine.
	Allow func(netip.Addr) error
	Now   func() time.Time // clock for backoff; the default is time.Now
	Log   *slog.Logger

	Egress *egress.Policy // proxy and CAs
}

// Manager maintains the receivers and sends them notifications.
type Manager struct {
	config  Config
	began   time.Time
	running sync.WaitGroup // sends in progress

	mu       sync.Mutex // guards the fields below
	attempts map[string]*attempt
	stuck    bool      // the last round could not write to the store
	seen     string    // newest event at the last decision
	again    time.Time // latest time for the next decision, on the clock of Config.Now
	log      tail
	invalid  []string // receivers with invalid settings that still need an alarm
}

// attempt is this controller's in-memory delivery state for one receiver.
type attempt struct {
	sending, sendingHeartbeat bool
	validated                 bool // its settings were validated since this controller became active
	failures                  int
	rejections                int       // rejections of the notification in flight
	since                     time.Time // first of the consecutive failures
	retry                     time.Time // time of the next attempt
	seen                      string    // newest event when alerts were last sent
	nextHeartbeat             time.Time // time of the next heartbeat
	// ID of the last delivered notification, which may not be recorded in the store yet
	arrived  string
	accepted time.Time
	problem  string
	deferred []*deferredEmail
	firing   []alert // the alerts that an Alertmanager last accepted as firing
}

// New returns a manager.
func New(config Config) *Manager {
	if config.Zone == nil {
		config.Zone = time.Local
	}
	if config.Now == nil {
		config.Now = time.Now
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	return &Manager{config: config, began: time.Now(), attempts: map[string]*attempt{}}
}

// Run sends notifications until ctx is canceled. It runs only on the active controller.
func (m *Manager) Run(ctx context.Context) error {
	m.mu.Lock()
	clear(m.attempts) // stale: another controller may have been active
	m.seen = ""
	m.again = time.Time{}
	m.log = tail{}
	m.mu.Unlock()
	defer m.running.Wait()
	m.config.Store.Follow(ctx, []string{"event", "receiver", "delivery"}, 100*time.Millisecond,
		time.Second, func(ctx context.Context) {
			if err := m.round(ctx); err != nil && ctx.Err() == nil {
				m.config.Log.Warn("cannot process notifications; retrying", "error", err)
			}
		})
	return nil
}

// forget drops the in-memory state of a receiver that was changed or removed.
func (m *Manager) forget(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.attempts, name)
	m.again = time.Time{}
}

// outgoing is one send to a receiver: a notification or a set of alerts.
type outgoing struct {
	to       *api.Receiver
	message  *api.Notification
	alerts   []alert
	firing   []alert        // the unresolved ones among alerts
	deferred *deferredEmail // set when retrying a deferred email
}

// round determines what each receiver needs, and starts the sends in the background.
func (m *Manager) round(ctx context.Context) error {
	var waiting, heartbeats []outgoing
	var decided []decision
	err := m.config.Store.LeaseView(ctx, func(tx *store.Tx) error {
		waiting, heartbeats, decided = m.scan(tx)
		return nil
	})
	for _, p := range heartbeats {
		m.running.Go(func() { m.sendHeartbeat(ctx, p) })
	}
	for _, p := range waiting {
		if p.deferred != nil {
			m.running.Go(func() { m.retryDeferred(ctx, p) })
			continue
		}
		m.running.Go(func() { m.deliver(ctx, p) })
	}
	if err != nil {
		return err
	}
	err = m.validate(ctx)
	for _, d := range decided {
		err = errors.Join(err, m.begin(ctx, d))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stuck = err != nil
	if m.stuck {
		m.again = time.Time{}
	}
	return err
}

// validate raises an alarm for each receiver whose settings an earlier release accepted but this one rejects.
func (m *Manager) validate(ctx context.Context) error {
	m.mu.Lock()
	names := m.invalid
	m.mu.Unlock()
	if len(names) == 0 {
		return nil
	}
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		for _, name := range names {
			if r := receivers().Get(tx, name); r != nil {
				tx.Reconcile(source, entity(name), receiverConditions(tx, r, nil))
			}
		}
		return nil
	})
	if err == nil {
		m.mu.Lock()
		m.invalid = nil
		m.mu.Unlock()
	}
	return err
}

// scan returns the notifications that are due for a retry, the heartbeats and alerts that are due, and new decisions.
func (m *Manager) scan(tx *store.Tx) (waiting, heartbeats []outgoing, decided []decision) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var idle []decision
	newest := ""
	if last := fault.Events().Last(tx); last != nil {
		newest = last.ID
	}
	for _, r := range receivers().Scan(tx) {
		a := m.attempt(r.Name)
		now := m.config.Now()
		if !a.validated && r.CheckHeartbeat() != nil {
			m.invalid = append(m.invalid, r.Name)
		}
		a.validated = true
		levelTriggered := r.Type == api.Alertmanager
		due := !now.Before(a.nextHeartbeat) || levelTriggered && a.seen != newest && !now.Before(a.retry)
		if (getsHeartbeats(r) || levelTriggered) && !a.sendingHeartbeat && !m.stuck && due {
			a.sendingHeartbeat = true
			a.seen = newest
			heartbeats = append(heartbeats, m.heartbeat(tx, r, a))
		}
		waiting = append(waiting, a.dueDeferred(r, now)...)
		if !follows(r) || a.sending {
			continue
		}
		d := deliveries().Get(tx, r.Name)
		switch {
		case d != nil && d.Message == nil:
			idle = append(idle, decision{to: r, next: *d})
		case d != nil && !now.Before(a.retry):
			a.sending = true
			waiting = append(waiting, outgoing{to: r, message: d.Message})
		}
	}
	if len(idle) > 0 && (newest != m.seen || !m.config.Now().Before(m.again)) {
		m.seen = newest
		decided = m.decide(tx, idle)
	}
	return waiting, heartbeats, decided
}

// heartbeat returns the heartbeat for a receiver, or all alerts for an Alertmanager. The caller holds mu.
func (m *Manager) heartbeat(tx *store.Tx, r *api.Receiver, a *attempt) outgoing {
	site := siteName(tx)
	now := tx.Now()
	p := outgoing{to: r, message: &api.Notification{ID: tx.NextID(), Site: site, Time: now, Change: heartbeat}}
	if r.Type != api.Alertmanager {
		return p
	}
	p.alerts, p.firing = resolveMissing(alerts(r, m.readState(tx), site, a.accepted), a.firing, now)
	if r.Heartbeat {
		p.alerts = append(p.alerts, watchdog(site, now))
	}
	return p
}

// attempt returns the in-memory state of a receiver. The caller holds mu.
func (m *Manager) attempt(name string) *attempt {
	a := m.attempts[name]
	if a == nil {
		a = &attempt{}
		m.attempts[name] = a
	}
	return a
}

// decision is the next delivery state and notification of a receiver that has none in flight.
type decision struct {
	to      *api.Receiver
	next    delivery
	message *api.Notification // may be nil
}

// readState returns the site's current alarms and hosts.
func (m *Manager) readState(tx *store.Tx) *siteState {
	out := &siteState{
		now: tx.Now().In(m.config.Zone), alarms: map[string]*api.Alarm{}, inMaintenance: map[string]bool{},
		planned: map[string]*api.Alarm{},
	}
	alarms, _ := fault.List{All: true}.Page(tx, "", 0)
	for _, a := range alarms {
		out.alarms[a.ID] = a
	}
	site := store.Topology(tx)
	out.hosts = site.Hosts
	out.placement = site.Placement
	for _, h := range out.hosts {
		out.inMaintenance["host/"+h.ID] = h.Administrative == api.Locked || h.Restart != nil && h.Restart.Off
	}
	for _, a := range fault.Maintenance(alarms, site, tx.Now()) {
		out.planned[a.ID] = a
	}
	return out
}

// decide returns the decisions that must be stored. The caller holds mu.
func (m *Manager) decide(tx *store.Tx, idle []decision) (out []decision) {
	from := idle[0].next.Cursor
	for _, d := range idle {
		from = min(from, d.next.Cursor)
	}
	m.log.read(tx, from)
	wait := time.Minute
	now := m.readState(tx)
	kinds := fault.ReadKinds(tx)
	for _, d := range idle {
		now.log = read(m.log.after(d.next.Cursor), kinds)
		now.merged = fault.MergedAfter(tx, d.next.Cursor)
		next, message, again := d.next.next(d.to, now)
		wait = min(wait, again.Sub(tx.Now()))
		if message != nil || !reflect.DeepEqual(next, d.next) {
			out = append(out, decision{d.to, next, message})
		}
	}
	m.again = m.config.Now().Add(wait)
	return out
}

// begin stores a decision and starts sending its notification.
func (m *Manager) begin(ctx context.Context, d decision) error {
	exists := false
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		exists = receivers().Get(tx, d.to.Name) != nil
		if !exists {
			return nil
		}
		if d.message != nil {
			d.message.ID = tx.NextID()
			d.message.Site = siteName(tx)
		}
		d.next.Message = d.message
		deliveries().PutAs(tx, d.to.Name, &d.next)
		return nil
	})
	if err != nil || !exists || d.message == nil {
		return err
	}
	m.mu.Lock()
	m.attempt(d.to.Name).sending = true
	m.mu.Unlock()
	m.running.Go(func() { m.deliver(ctx, outgoing{to: d.to, message: d.message}) })
	return nil
}

// deliver makes one attempt to deliver a notification, and records the result.
func (m *Manager) deliver(ctx context.Context, p outgoing) {
	m.mu.Lock()
	a := m.attempt(p.to.Name)
	arrived := a.arrived == p.message.ID
	rejections := a.rejections
	m.mu.Unlock()
	var err error
	if !arrived {
		err = m.sendOrRedact(ctx, p.to, p.message, rejections)
	}
	dropped := false
	if rejected(err) && rejections+1 >= maxRejections {
		var failure error
		dropped, failure = m.overtake(ctx, p, err)
		if dropped {
			err = failure
		}
	}
	switch {
	case dropped:
	case accepted(err):
		err = m.delivered(ctx, p, err)
	case ctx.Err() == nil:
		m.reportFailure(ctx, p, err)
	}
	if err != nil && ctx.Err() == nil {
		m.config.Log.Info("cannot deliver notification; retrying", "receiver", p.to.Name, "error", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	a.sending = false
	m.again = time.Time{}
}

// accepted reports whether a notification counts as delivered and must not be sent again.
func accepted(err error) bool {
	var partialErr *partialError
	return err == nil || errors.As(err, &partialErr) || errors.As(err, new(*degradedError))
}

// delivered records a delivery and any rejected addresses. Even if the write fails, this controller does not send the
// notification again.
func (m *Manager) delivered(ctx context.Context, p outgoing, refusal error) error {
	m.record(p.to.Name, p.message.ID, refusal)
	m.deferEmail(p, refusal)
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		d := deliveries().Get(tx, p.to.Name)
		if d == nil || d.Message == nil || d.Message.ID != p.message.ID {
			return nil // the receiver was removed or changed meanwhile
		}
		d.Message = nil
		d.Delivered = tx.Now()
		deliveries().PutAs(tx, p.to.Name, d)
		tx.Reconcile(source, entity(p.to.Name), receiverConditions(tx, p.to, refusal))
		return nil
	})
	return err
}

// record stores the result of an attempt in memory. It returns the time of the first consecutive failure, or zero
// after a success.
func (m *Manager) record(name, message string, problem error) (since time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	a := m.attempt(name)
	if accepted(problem) {
		a.arrived = message
	}
	return a.record(problem, m.config.Now())
}

// record stores the result of an attempt and schedules the next. It returns the time of the first consecutive failure,
// or zero after a success.
func (a *attempt) record(problem error, now time.Time) (since time.Time) {
	a.problem = ""
	if problem != nil {
		a.problem = problem.Error()
	}
	if accepted(problem) {
		a.accepted = now.UTC()
		a.failures = 0
		a.rejections = 0
		a.retry = now.Add(minBackoff)
		return time.Time{}
	}
	if a.failures == 0 {
		a.since = now
	}
	if rejected(problem) {
		a.rejections++
	}
	a.retry = now.Add(max(backoff(a.failures, now.Sub(a.since)), requestedDelay(problem)))
	a.failures++
	return a.since
}

// requestedDelay returns the delay that a receiver requested with Retry-After.
func requestedDelay(err error) time.Duration {
	var web *statusError
	if errors.As(err, &web) {
		return web.retryAfter
	}
	return 0
}

// backoff returns the delay before the next attempt, given the number of previous failures and the age of the first.
func backoff(failures int, since time.Duration) time.Duration {
	if since >= day {
		return longBackoff
	}
	return sleep.Backoff{First: minBackoff, Max: maxBackoff}.Delay(failures)
}

// receiverConditions returns the conditions of a receiver: first the result of its last notification, then its
// settings.
func receiverConditions(tx *store.Tx, r *api.Receiver, problem error) (conditions []api.Condition) {
	add := func(kind, format string, cause error) {
		text := fmt.Sprintf(format, r.Name, r.Public().Address, cause)
		fill := map[string]string{"NAME": r.Name}
		conditions = append(conditions, fault.ReadKinds(tx).Condition(kind, entity(r.Name), fill, text))
	}
	if !accepted(problem) {
		add(undelivered, "receiver %s at %s does not accept notifications: %v", problem)
	} else if problem != nil {
		add(undelivered, "receiver %s at %s: %v", problem)
	}
	if err := r.CheckHeartbeat(); err != nil {
		add("receiver-invalid", "receiver %s at %s gets alarms, but no heartbeats: %v", err)
	}
	return conditions
}

// reportFailure raises the alarm for a receiver that does not accept notifications.
func (m *Manager) reportFailure(ctx context.Context, p outgoing, problem error) {
	since := m.record(p.to.Name, "", problem)
	failing := m.config.Now().Sub(since)
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		since := earlier(tx.Now().Add(-failing), p.message.Time) // another controller may have tried before
		if receivers().Get(tx, p.to.Name) != nil {
			conditions := receiverConditions(tx, p.to, problem)
			conditions[0].Since = since
			tx.Reconcile(source, entity(p.to.Name), conditions)
		}
		return nil
	})
	if err != nil {
		m.config.Log.Warn("cannot record a failed delivery", "receiver", p.to.Name, "error", err)
	}
}

// sendHeartbeat sends a heartbeat to a receiver, or all alerts to an Alertmanager.
func (m *Manager) sendHeartbeat(ctx context.Context, p outgoing) {
	send := m.send
	interval := heartbeatInterval
	if p.to.Type == api.Alertmanager {
		interval = alertInterval
		send = func(ctx context.Context, r *api.Receiver, _ *api.Notification) error {
			return m.alert(ctx, r, p.alerts, p.message.Time)
		}
	}
	err := send(ctx, p.to, p.message)
	if ctx.Err() != nil {
		return
	}
	m.mu.Lock()
	a := m.attempt(p.to.Name)
	recovered := a.problem != "" || a.accepted.IsZero()
	a.sendingHeartbeat = false
	a.nextHeartbeat = m.config.Now().Add(interval)
	if !accepted(err) {
		a.nextHeartbeat = m.config.Now().Add(max(heartbeatRetry, requestedDelay(err)))
	} else {
		a.firing = p.firing
	}
	m.mu.Unlock()
	if !accepted(err) {
		m.reportFailure(ctx, p, err)
		return
	}
	refusal := err
	if recovered || refusal != nil {
		_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
			tx.Reconcile(source, entity(p.to.Name), receiverConditions(tx, p.to, refusal))
			return nil
		})
	}
	if err == nil {
		m.record(p.to.Name, "", refusal)
	}
}
