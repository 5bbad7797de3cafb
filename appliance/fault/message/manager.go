package message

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
	"roost/appliance/fault"
	"roost/appliance/store"
)

const (
	beatEvery = 5 * time.Minute
	beatAgain = 30 * time.Second // after one that failed

	// Pauses between attempts double up to leastOften. After a day they are an hour long.
	firstPause = 5 * time.Second
	leastOften = 10 * time.Minute
	rarely     = time.Hour
	aDay       = 24 * time.Hour
)

// Config of a manager. Only Store is needed.
type Config struct {
	Store *store.Store
	Zone  *time.Location // of the daily summary; nil: that of this machine
	// Allow judges an address before a connection is made to it; nil: every address of another machine is good
	Allow func(netip.Addr) error
	Now   func() time.Time // measures pauses; nil: time.Now, whose differences are monotonic
	Log   *slog.Logger
}

// Manager keeps the list of receivers, and tells them.
type Manager struct {
	config  Config
	began   time.Time
	running sync.WaitGroup // messages that are on their way

	mu       sync.Mutex // guards the fields below
	attempts map[string]*attempt
	stuck    bool      // the store took no message
	seen     string    // newest event when all receivers were looked at
	again    time.Time // look at all of them then, whatever happens; by Config.Now
	log      tail
	invalid  []string // receivers whose settings need an alarm
}

// attempt is what this controller knows of its attempts to reach a receiver.
type attempt struct {
	sending, beating bool
	validated        bool // its settings, since this controller is active
	failures         int
	rejections       int       // of the message that is on its way
	since            time.Time // of the first of these failures
	retry            time.Time // no attempt before
	seen             string    // newest event when alerts were sent
	beat             time.Time // no heartbeat before
	arrived          string    // id of the last message that arrived: it may not be noted in the store yet
	accepted         time.Time
	problem          string
	late             []*late
	firing           []alert // as an Alertmanager accepted them last
}

// New makes a manager.
func New(config Config) *Manager {
	if config.Zone == nil {
		config.Zone = time.Local
	}
	if config.Allow == nil {
		config.Allow = elsewhere
	}
	if config.Now == nil {
		config.Now = time.Now
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	return &Manager{config: config, began: time.Now(), attempts: map[string]*attempt{}}
}

// Run tells receivers, until ctx ends. Only the active controller does it.
func (m *Manager) Run(ctx context.Context) error {
	m.mu.Lock()
	clear(m.attempts) // another controller did it until now
	m.seen, m.again, m.log = "", time.Time{}, tail{}
	m.mu.Unlock()
	defer m.running.Wait()
	m.config.Store.Follow(ctx, []string{"event", "receiver", "delivery"}, 100*time.Millisecond,
		time.Second, func(ctx context.Context) {
			if err := m.round(ctx); err != nil && ctx.Err() == nil {
				m.config.Log.Warn("cannot tell receivers of alarms, and will try again", "error", err)
			}
		})
	return nil
}

// forget drops what is known of attempts to reach a receiver, which is another one now.
func (m *Manager) forget(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.attempts, name)
	m.again = time.Time{}
}

// parcel is what goes to a receiver at once: a message, or alerts.
type parcel struct {
	to      *api.Receiver
	message *api.Notification
	alerts  []alert
	firing  []alert // those of them that are not resolved
	late    *late   // nil: it is sent for the first time, or nobody has it
}

// round finds out what each receiver has to get, and sends it beside the round.
func (m *Manager) round(ctx context.Context) error {
	var waiting, beats []parcel
	var decided []decision
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		waiting, beats, decided = m.look(tx)
		return nil
	})
	for _, p := range beats {
		m.running.Go(func() { m.beat(ctx, p) })
	}
	for _, p := range waiting {
		if p.late != nil {
			m.running.Go(func() { m.insist(ctx, p) })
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
	if m.stuck = err != nil; m.stuck {
		m.again = time.Time{}
	}
	return err
}

// validate raises an alarm for each receiver whose settings an earlier release accepted and this one refuses.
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
				tx.Settle(source, entity(name), complaint(tx, r, nil))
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

// look returns messages that wait for another attempt, what is sent whatever happens, and new decisions.
func (m *Manager) look(tx *store.Tx) (waiting, beats []parcel, decided []decision) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var idle []decision
	newest := ""
	if last := fault.Events().Last(tx); last != nil {
		newest = last.ID
	}
	for _, r := range receivers().Scan(tx) {
		a, now := m.attempt(r.Name), m.config.Now()
		if !a.validated && r.CheckHeartbeat() != nil {
			m.invalid = append(m.invalid, r.Name)
		}
		a.validated = true
		levels := r.Type == api.Alertmanager
		due := !now.Before(a.beat) || levels && a.seen != newest && !now.Before(a.retry)
		if (getsHeartbeats(r) || levels) && !a.beating && !m.stuck && due {
			a.beating, a.seen = true, newest
			beats = append(beats, m.heartbeat(tx, r, a))
		}
		waiting = append(waiting, a.dueLate(r, now)...)
		if !follows(r) || a.sending {
			continue
		}
		d := deliveries().Get(tx, r.Name)
		switch {
		case d != nil && d.Message == nil:
			idle = append(idle, decision{to: r, next: *d})
		case d != nil && !now.Before(a.retry):
			a.sending = true
			waiting = append(waiting, parcel{to: r, message: d.Message})
		}
	}
	if len(idle) > 0 && (newest != m.seen || !m.config.Now().Before(m.again)) {
		m.seen = newest
		decided = m.decide(tx, idle)
	}
	return waiting, beats, decided
}

// heartbeat returns the heartbeat for a receiver; for an Alertmanager, all alerts. The caller holds mu.
func (m *Manager) heartbeat(tx *store.Tx, r *api.Receiver, a *attempt) parcel {
	site, now := siteName(tx), tx.Now()
	p := parcel{to: r, message: &api.Notification{ID: tx.NextID(), Site: site, Time: now, Change: heartbeat}}
	if r.Type != api.Alertmanager {
		return p
	}
	p.alerts, p.firing = resolveMissing(alerts(r, m.picture(tx), site, a.accepted), a.firing, now)
	if r.Heartbeat {
		p.alerts = append(p.alerts, watchdog(site, now))
	}
	return p
}

// attempt returns what is known of a receiver. The caller holds mu.
func (m *Manager) attempt(name string) *attempt {
	a := m.attempts[name]
	if a == nil {
		a = &attempt{}
		m.attempts[name] = a
	}
	return a
}

// decision is what a receiver without a message on its way gets next.
type decision struct {
	to      *api.Receiver
	next    delivery
	message *api.Notification // nil: nothing
}

// picture returns what stands on the site now.
func (m *Manager) picture(tx *store.Tx) *moment {
	out := &moment{now: tx.Now().In(m.config.Zone), alarms: map[string]*api.Alarm{}, serviced: map[string]bool{}}
	alarms, _ := fault.List{All: true}.Page(tx, "", 0)
	for _, a := range alarms {
		out.alarms[a.ID] = a
	}
	isOff := false
	out.hosts = store.Hosts().Scan(tx)
	for _, h := range out.hosts {
		entity, shut := "host/"+h.ID, h.Restart != nil && h.Restart.Off
		out.serviced[entity] = h.Administrative == api.Locked || shut
		if out.serviced[entity] && h.Availability == api.Offline {
			a := offOnPurpose(h)
			out.alarms[a.ID], alarms, isOff = a, append(alarms, a), true
		}
	}
	if isOff {
		fault.Explain(alarms, out.hosts...)
	}
	return out
}

// offOnPurpose returns the alarm that a host would have which somebody switched off to work on it. Nobody is told of
// it, nor of what follows from it.
func offOnPurpose(h *api.Host) *api.Alarm {
	c := api.Condition{Kind: "host-offline", Entity: "host/" + h.ID, Severity: api.Major}
	if h.HoldsComponents() {
		c.Severity = api.Critical
	}
	return &api.Alarm{ID: "off " + h.ID, Condition: c, State: api.Standing, Raised: h.LastSeen}
}

// decide returns the decisions that are to be written. The caller holds mu.
func (m *Manager) decide(tx *store.Tx, idle []decision) (out []decision) {
	from := idle[0].next.Cursor
	for _, d := range idle {
		from = min(from, d.next.Cursor)
	}
	m.log.read(tx, from)
	wait := time.Minute
	now, kinds := m.picture(tx), fault.ReadKinds(tx)
	for _, d := range idle {
		now.log, now.merged = read(m.log.after(d.next.Cursor), kinds), fault.MergedAfter(tx, d.next.Cursor)
		next, message, again := d.next.next(d.to, now)
		wait = min(wait, again.Sub(tx.Now()))
		if message != nil || !reflect.DeepEqual(next, d.next) {
			out = append(out, decision{d.to, next, message})
		}
	}
	m.again = m.config.Now().Add(wait)
	return out
}

// begin writes how far a receiver is told, and begins to send its message.
func (m *Manager) begin(ctx context.Context, d decision) error {
	isThere := false
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		if isThere = receivers().Get(tx, d.to.Name) != nil; !isThere {
			return nil
		}
		if d.message != nil {
			d.message.ID, d.message.Site = tx.NextID(), siteName(tx)
		}
		d.next.Message = d.message
		deliveries().PutAs(tx, d.to.Name, &d.next)
		return nil
	})
	if err != nil || !isThere || d.message == nil {
		return err
	}
	m.mu.Lock()
	m.attempt(d.to.Name).sending = true
	m.mu.Unlock()
	m.running.Go(func() { m.deliver(ctx, parcel{to: d.to, message: d.message}) })
	return nil
}

// deliver tries once to bring a message to its receiver, and notes how that went.
func (m *Manager) deliver(ctx context.Context, p parcel) {
	m.mu.Lock()
	a := m.attempt(p.to.Name)
	arrived, rejections := a.arrived == p.message.ID, a.rejections
	m.mu.Unlock()
	var err error
	if !arrived {
		err = m.sendOrRedact(ctx, p.to, p.message, rejections)
	}
	dropped := false
	if rejected(err) && rejections+1 >= mostRejections {
		var failure error
		if dropped, failure = m.overtake(ctx, p, err); dropped {
			err = failure
		}
	}
	switch {
	case dropped:
	case accepted(err):
		err = m.delivered(ctx, p, err)
	case ctx.Err() == nil:
		m.complain(ctx, p, err)
	}
	if err != nil && ctx.Err() == nil {
		m.config.Log.Info("a message did not reach its receiver, and is sent again", "receiver", p.to.Name, "error",
			err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	a.sending = false
	m.again = time.Time{}
}

// accepted reports whether a message is not to be sent again.
func accepted(err error) bool {
	var some *partial
	return err == nil || errors.As(err, &some) || errors.As(err, new(*degraded))
}

// delivered notes that a message arrived, and which addresses were refused. Until that is in the store, the message is
// not sent again by this controller.
func (m *Manager) delivered(ctx context.Context, p parcel, refusal error) error {
	m.note(p.to.Name, p.message.ID, refusal)
	m.putOff(p, refusal)
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		d := deliveries().Get(tx, p.to.Name)
		if d == nil || d.Message == nil || d.Message.ID != p.message.ID {
			return nil // the receiver was removed or changed meanwhile
		}
		d.Message, d.Delivered = nil, tx.Now()
		deliveries().PutAs(tx, p.to.Name, d)
		tx.Settle(source, entity(p.to.Name), complaint(tx, p.to, refusal))
		return nil
	})
	return err
}

// note keeps what a receiver did with a message, and returns since when it takes none; zero: it does.
func (m *Manager) note(name, message string, problem error) (since time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	a := m.attempt(name)
	if accepted(problem) {
		a.arrived = message
	}
	return a.note(problem, m.config.Now())
}

// note records the result of an attempt and the time of the next. It returns since when attempts fail; zero: they do
// not.
func (a *attempt) note(problem error, now time.Time) (since time.Time) {
	if a.problem = ""; problem != nil {
		a.problem = problem.Error()
	}
	if accepted(problem) {
		a.accepted, a.failures, a.rejections, a.retry = now.UTC(), 0, 0, now.Add(firstPause)
		return time.Time{}
	}
	if a.failures == 0 {
		a.since = now
	}
	if rejected(problem) {
		a.rejections++
	}
	a.retry = now.Add(max(pause(a.failures, now.Sub(a.since)), demandedPause(problem)))
	a.failures++
	return a.since
}

// demandedPause returns how long a receiver has asked to be left alone.
func demandedPause(err error) time.Duration {
	var web *statusError
	if errors.As(err, &web) {
		return web.retryAfter
	}
	return 0
}

// pause returns how long to wait after so many failures before, the first of them so long ago.
func pause(failures int, since time.Duration) time.Duration {
	if since >= aDay {
		return rarely
	}
	return min(leastOften, firstPause<<min(failures, 10))
}

// complaint returns what is wrong with a receiver: first the problem of its last message, then its settings.
func complaint(tx *store.Tx, r *api.Receiver, problem error) (wrong []api.Condition) {
	add := func(kind, format string, cause error) {
		text := fmt.Sprintf(format, r.Name, r.Public().Address, cause)
		fill := map[string]string{"NAME": r.Name}
		wrong = append(wrong, fault.ReadKinds(tx).Condition(kind, entity(r.Name), fill, text))
	}
	if !accepted(problem) {
		add(undelivered, "receiver %s at %s takes no messages: %v", problem)
	} else if problem != nil {
		add(undelivered, "receiver %s at %s: %v", problem)
	}
	if err := r.CheckHeartbeat(); err != nil {
		add("receiver-invalid", "receiver %s at %s gets alarms, but no heartbeats: %v", err)
	}
	return wrong
}

// complain says in the list of alarms that a receiver does not take messages.
func (m *Manager) complain(ctx context.Context, p parcel, problem error) {
	since := m.note(p.to.Name, "", problem)
	failing := m.config.Now().Sub(since)
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		since := earlier(tx.Now().Add(-failing), p.message.Time) // another controller may have tried before
		if receivers().Get(tx, p.to.Name) != nil {
			wrong := complaint(tx, p.to, problem)
			wrong[0].Since = since
			tx.Settle(source, entity(p.to.Name), wrong)
		}
		return nil
	})
	if err != nil {
		m.config.Log.Warn("cannot note that a receiver takes no messages", "receiver", p.to.Name, "error", err)
	}
}

// beat tells a receiver that the site is alive, or all alerts.
func (m *Manager) beat(ctx context.Context, p parcel) {
	send, every := m.send, beatEvery
	if p.to.Type == api.Alertmanager {
		every = alertsEvery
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
	a.beating, a.beat = false, m.config.Now().Add(every)
	if !accepted(err) {
		a.beat = m.config.Now().Add(max(beatAgain, demandedPause(err)))
	} else {
		a.firing = p.firing
	}
	m.mu.Unlock()
	if !accepted(err) {
		m.complain(ctx, p, err)
		return
	}
	refusal := err
	if recovered || refusal != nil {
		_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
			tx.Settle(source, entity(p.to.Name), complaint(tx, p.to, refusal))
			return nil
		})
	}
	if err == nil {
		m.note(p.to.Name, "", refusal)
	}
}
