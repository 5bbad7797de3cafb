package message

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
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
	Now   func() time.Time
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
	again    time.Time // look at all of them then, whatever happens
	log      tail
}

// attempt is what this controller knows of its attempts to reach a receiver.
type attempt struct {
	sending, beating bool
	failures         int
	since            time.Time // of the first of these failures
	retry            time.Time // no attempt before
	seen             string    // newest event when alerts were sent
	beat             time.Time // no heartbeat before
	arrived          string    // id of the last message that arrived: it may not be noted in the store yet
	accepted         time.Time
	problem          string
	late             []*late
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
	late    *late // nil: it is sent for the first time, or nobody has it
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
		levels := r.Type == api.Alertmanager
		due := !now.Before(a.beat) || levels && a.seen != newest && !now.Before(a.retry)
		if (r.Type == api.Heartbeat || r.Heartbeat || levels) && !a.beating && !m.stuck && due {
			a.beating, a.seen = true, newest
			p := parcel{
				to:      r,
				message: &api.Notification{ID: tx.NextID(), Site: siteName(tx), Time: now.UTC(), Change: heartbeat},
			}
			if levels {
				p.alerts = alerts(r, m.picture(tx), p.message.Site, a.accepted)
			}
			beats = append(beats, p)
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
	if len(idle) > 0 && (newest != m.seen || !tx.Now().Before(m.again)) {
		m.seen = newest
		decided = m.decide(tx, idle)
	}
	return waiting, beats, decided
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
	for _, h := range store.Hosts().Scan(tx) {
		entity, shut := "host/"+h.ID, h.Restart != nil && h.Restart.Off
		out.serviced[entity] = h.Administrative == api.Locked || shut
		if out.serviced[entity] && h.Availability == api.Offline {
			a := offOnPurpose(h)
			out.alarms[a.ID], alarms, isOff = a, append(alarms, a), true
		}
	}
	if isOff {
		fault.Explain(alarms)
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
	m.again = tx.Now().Add(time.Minute)
	now, kinds := m.picture(tx), fault.ReadKinds(tx)
	for _, d := range idle {
		now.log, now.merged = read(m.log.after(d.next.Cursor), kinds), fault.MergedAfter(tx, d.next.Cursor)
		next, message, again := d.next.next(d.to, now)
		if again.Before(m.again) {
			m.again = again
		}
		if message != nil || next.Cursor != d.next.Cursor || !next.Summary.Equal(d.next.Summary) {
			out = append(out, decision{d.to, next, message})
		}
	}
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
	arrived := a.arrived == p.message.ID
	m.mu.Unlock()
	var err error
	if !arrived {
		err = m.send(ctx, p.to, p.message)
	}
	if accepted(err) {
		err = m.delivered(ctx, p, err)
	} else if ctx.Err() == nil {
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
	return err == nil || errors.As(err, &some)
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
	a, now := m.attempt(name), m.config.Now()
	if accepted(problem) {
		a.arrived, a.accepted = message, now.UTC()
		a.failures, a.problem, a.retry = 0, "", now.Add(firstPause)
		if problem != nil {
			a.problem = problem.Error()
		}
		return time.Time{}
	}
	if a.failures == 0 {
		a.since = now
	}
	a.problem = problem.Error()
	a.retry = now.Add(pause(a.failures, now.Sub(a.since)))
	a.failures++
	return a.since
}

// pause returns how long to wait after so many failures before, the first of them so long ago.
func pause(failures int, since time.Duration) time.Duration {
	if since >= aDay {
		return rarely
	}
	return min(leastOften, firstPause<<min(failures, 10))
}

// complaint returns what is wrong with a receiver that did so with a message.
func complaint(tx *store.Tx, r *api.Receiver, problem error) []api.Condition {
	if problem == nil {
		return nil
	}
	text := fmt.Sprintf("receiver %s at %s takes no messages: %v", r.Name, r.Public().Address, problem)
	if accepted(problem) {
		text = fmt.Sprintf("receiver %s at %s: %v", r.Name, r.Public().Address, problem)
	}
	fill := map[string]string{"NAME": r.Name}
	return []api.Condition{fault.ReadKinds(tx).Condition("messages-undelivered", entity(r.Name), fill, text)}
}

// complain says in the list of alarms that a receiver does not take messages.
func (m *Manager) complain(ctx context.Context, p parcel, problem error) {
	since := m.note(p.to.Name, "", problem)
	if p.message.Time.Before(since) { // another controller tried before
		since = p.message.Time
	}
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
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
			return m.alert(ctx, r, p.alerts)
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
		a.beat = m.config.Now().Add(beatAgain)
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
