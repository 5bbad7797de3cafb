package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/fault"
	"roost/appliance/store"
)

const (
	outageFile = "outage.json"

	// Quorum must be back for outageQuiet before the alarm clears, or for unstableQuiet if it was lost twice within an
	// hour, so that a flapping link does not flood receivers.
	outageQuiet   = 30 * time.Second
	unstableQuiet = 15 * time.Minute

	// restartGrace is the time that the other controllers get to boot: after a power failure, or when Roost restarts
	// one that the quorum depends on.
	restartGrace = 10 * time.Minute
)

// Files is a directory on this controller. durable.Dir implements it.
type Files interface {
	Read(name string) ([]byte, error)
	Write(name string, data []byte) error
}

// Outage notifies receivers when this controller loses or regains quorum. Every controller has one.
//
// A controller without quorum cannot determine whether the others are down or form a majority without it. It therefore
// reports only this alarm, because its copy of the others may be stale, and sends no heartbeats.
type Outage struct {
	// Starting is set until the controller first has quorum. The others may still be booting, so a new alarm is
	// delayed; an alarm from before the restart remains active.
	Starting bool

	manager    *Manager
	controller string // name
	files      Files  // files for the state; if nil, it is not persisted

	state    outageState
	saved    string
	loaded   bool
	regained time.Time // time when quorum returned; zero without quorum or without an alarm
	cleared  time.Time // time when the alarm last cleared
	unstable bool
	attempts map[string]*attempt
}

// outageState is persisted, so that every receiver that was sent the alarm is also notified when it clears.
type outageState struct {
	Schema     int                  `json:"schema"` // 1
	Alarm      *api.Alarm           `json:"alarm,omitempty"`
	Deliveries map[string]*delivery `json:"deliveries,omitempty"` // deliveries by receiver
}

// Outage returns the notifier of the controller with this name.
func (m *Manager) Outage(controller string, files Files) *Outage {
	return &Outage{
		manager: m, controller: controller, files: files, attempts: map[string]*attempt{},
		state: outageState{Schema: 1, Deliveries: map[string]*delivery{}},
	}
}

// Ensure sends the notifications that are due and waits for the results. lost is the quorum alarm, or nil while this
// controller has quorum.
func (o *Outage) Ensure(ctx context.Context, lost *api.Alarm) error {
	loadErr := o.load()
	if lost == nil && (o.state.Alarm == nil || o.Starting) {
		return loadErr
	}
	var sends []func()
	err := o.manager.config.Store.LocalView(ctx, func(tx *store.Tx) error {
		o.observe(tx, lost)
		if o.state.Alarm != nil {
			sends = o.plan(ctx, tx)
		}
		return nil
	})
	saveErr := o.save() // a full disk must not silence the alarm
	var group sync.WaitGroup
	for _, send := range sends {
		group.Go(send)
	}
	group.Wait()
	if o.state.Alarm != nil && o.state.Alarm.State == api.Cleared {
		maps.DeleteFunc(o.state.Deliveries, func(_ string, d *delivery) bool {
			return d.Message == nil && len(d.Known) == 0
		})
		if len(o.state.Deliveries) == 0 {
			o.state.Alarm = nil
			clear(o.attempts)
		}
	}
	if saveErr == nil {
		saveErr = o.save()
	}
	return errors.Join(loadErr, err, saveErr)
}

// observe raises and clears the alarm.
func (o *Outage) observe(tx *store.Tx, lost *api.Alarm) {
	now := o.manager.config.Now()
	a := o.state.Alarm
	active := a != nil && a.State == api.Active
	switch {
	case lost != nil && active:
		a.QuietSince = time.Time{}
		o.regained = time.Time{}
	case lost != nil:
		booting := o.Starting || slices.ContainsFunc(store.Hosts().Scan(tx), fault.RestartsController)
		if booting && tx.Now().Sub(lost.Raised) < restartGrace {
			return
		}
		for _, d := range o.state.Deliveries { // a receiver that missed the last clear still has the alarm open
			if sent, ok := d.Known[lost.ID]; ok {
				sent.Raised = lost.Raised
				d.Known[lost.ID] = sent
			}
		}
		a = new(*lost)
		a.Text = "as seen from " + o.controller + ": " + a.Text
		o.state.Alarm = a
		o.regained = time.Time{}
		o.unstable = now.Sub(o.cleared) < time.Hour
	case !active:
	case o.regained.IsZero():
		a.QuietSince = tx.Now()
		o.regained = now
	case now.Sub(o.regained) >= unstableQuiet, now.Sub(o.regained) >= outageQuiet && !o.unstable:
		a.State = api.Cleared
		a.Cleared = a.QuietSince
		a.QuietSince = time.Time{}
		o.cleared = now
	}
}

// plan returns one function for each send that is due.
func (o *Outage) plan(ctx context.Context, tx *store.Tx) (sends []func()) {
	alarm := o.state.Alarm
	now := tx.Now()
	only := &siteState{now: now, alarms: map[string]*api.Alarm{alarm.ID: alarm}, outage: true}
	kept := map[string]*delivery{}
	for _, r := range receivers().Scan(tx) {
		if r.Type == api.Heartbeat || alarm.Severity.Rank() < r.Severity.Rank() {
			continue
		}
		d := o.state.Deliveries[r.Name]
		a := o.attempts[r.Name]
		if d == nil {
			d = &delivery{Schema: 1}
		}
		if a == nil {
			a = &attempt{}
		}
		kept[r.Name] = d
		o.attempts[r.Name] = a
		if r.Type == api.Alertmanager {
			sends = append(sends, o.planAlerts(ctx, tx, r, d)...)
			continue
		}
		if d.Message == nil {
			d.Summary = now // only the active controller sends the daily summary
			next, message, _ := d.next(r, only)
			next.Summary = (time.Time{})
			next.Message = message
			if message != nil {
				message.ID = tx.NextID()
				message.Site = siteName(tx)
			}
			*d = next
		}
		if d.Message != nil && !o.manager.config.Now().Before(a.retry) {
			sends = append(sends, func() { o.deliver(ctx, r, d, a) })
		}
	}
	o.state.Deliveries = kept
	return sends
}

func (o *Outage) deliver(ctx context.Context, r *api.Receiver, d *delivery, a *attempt) {
	err := o.manager.sendOrRedact(ctx, r, d.Message, a.rejections)
	o.record(r, a, err)
	if accepted(err) {
		d.Message = nil
	}
}

func (o *Outage) record(r *api.Receiver, a *attempt, err error) {
	a.record(err, o.manager.config.Now())
	if err != nil {
		o.manager.config.Log.Warn("cannot notify a receiver about quorum", "receiver", r.Name, "error", err)
	}
}

// planAlerts fires or resolves the alarm in an Alertmanager. Without quorum it also extends the site's alerts that are
// still firing there, which would otherwise expire and count as resolved. Alerts that a majority has resolved stay
// resolved.
func (o *Outage) planAlerts(ctx context.Context, tx *store.Tx, r *api.Receiver, d *delivery) []func() {
	m := o.manager
	a := o.attempts[r.Name]
	alarm := o.state.Alarm
	now := tx.Now()
	site := siteName(tx)
	ended := alarm.State == api.Cleared
	if ended && len(d.Known) == 0 || m.config.Now().Before(a.retry) ||
		!ended && m.config.Now().Before(a.nextHeartbeat) {
		return nil
	}
	var stale []alert
	if !ended {
		d.Known = map[string]sentAlarm{alarm.ID: {Raised: alarm.Raised, Severity: alarm.Severity}}
	}
	if !ended && alarm.QuietSince.IsZero() {
		_, stale = resolveMissing(alerts(r, m.readState(tx), site, now), nil, now)
	}
	return []func(){func() {
		err := m.alert(ctx, r, []alert{alertOf(alarm, site, now)}, now)
		o.record(r, a, err)
		if err != nil {
			return
		}
		a.nextHeartbeat = m.config.Now().Add(alertInterval)
		if ended {
			d.Known = nil
			a.nextHeartbeat = time.Time{}
		}
		if len(stale) == 0 {
			return
		}
		stale, err = m.stillFiring(ctx, r, site, stale)
		if err == nil {
			err = m.alert(ctx, r, stale, now)
		}
		if err != nil { // no backoff, because a proxy may allow only POST
			m.config.Log.Warn("cannot keep alerts from expiring", "receiver", r.Name, "error", err)
		}
	}}
}

// load reads the state of the previous process, once.
func (o *Outage) load() error {
	if o.loaded || o.files == nil {
		return nil
	}
	o.loaded = true
	text, err := o.files.Read(outageFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var state outageState
	if err == nil {
		err = json.Unmarshal(text, &state)
	}
	if err != nil {
		return fmt.Errorf("cannot read which receivers were notified about quorum: %w", err)
	}
	o.state.Alarm = state.Alarm
	o.state.Deliveries = state.Deliveries
	o.saved = string(text)
	return nil
}

func (o *Outage) save() error {
	text, err := json.Marshal(o.state)
	if err == nil && o.files != nil && string(text) != o.saved {
		err = o.files.Write(outageFile, text)
	}
	o.saved = string(text)
	if err != nil { // not retried until the state changes
		return fmt.Errorf("cannot save which receivers were notified about quorum: %w", err)
	}
	return nil
}
