package message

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
	"roost/appliance/fault"
	"roost/appliance/store"
)

const (
	outageFile = "outage.json"

	// Quorum must be back for this long before the alarm clears; longer if it was lost twice within an hour, so that
	// a flapping link sends no flood.
	outageQuiet   = 30 * time.Second
	unstableQuiet = 15 * time.Minute

	// How long the other controllers may take to boot: after a power failure, or when Roost restarts one on a site that
	// has no quorum without it.
	restartGrace = 10 * time.Minute
)

// Files is a directory on this controller; durable.Dir is one.
type Files interface {
	Read(name string) ([]byte, error)
	Write(name string, data []byte) error
}

// Outage notifies receivers that this controller has lost quorum, and that it has it again. Every controller has one.
//
// A controller cannot know whether the others are off, or form a majority without it. So it reports this one alarm
// only: its copy of the others may be stale. It sends no heartbeat either.
type Outage struct {
	// Starting is set while the controller has had no quorum since its start. The others may still boot, so a new alarm
	// waits; one from before the start remains active.
	Starting bool

	manager    *Manager
	controller string // name
	files      Files  // nil: the state is in memory only

	state    outageState
	saved    string
	loaded   bool
	back     time.Time // since when there is quorum again; zero: there is none, or no alarm
	cleared  time.Time // when the alarm cleared last
	unstable bool
	attempts map[string]*attempt
}

// outageState outlives a restart, so that each receiver that got the alarm gets its end.
type outageState struct {
	Schema     int                  `json:"schema"` // 1
	Alarm      *api.Alarm           `json:"alarm,omitempty"`
	Deliveries map[string]*delivery `json:"deliveries,omitempty"` // by receiver
}

// Outage returns the notifier of the controller with this name.
func (m *Manager) Outage(controller string, files Files) *Outage {
	return &Outage{
		manager: m, controller: controller, files: files, attempts: map[string]*attempt{},
		state: outageState{Schema: 1, Deliveries: map[string]*delivery{}},
	}
}

// Ensure sends what is due, and waits for that. lost is the alarm about quorum; nil while this controller has quorum.
func (o *Outage) Ensure(ctx context.Context, lost *api.Alarm) error {
	unread := o.load()
	if lost == nil && (o.state.Alarm == nil || o.Starting) {
		return unread
	}
	var sends []func()
	err := o.manager.config.Store.Recall(ctx, func(tx *store.Tx) error {
		if o.observe(tx, lost); o.state.Alarm != nil {
			sends = o.plan(ctx, tx)
		}
		return nil
	})
	unsaved := o.save() // a full disk must not silence the alarm
	var group sync.WaitGroup
	for _, send := range sends {
		group.Go(send)
	}
	group.Wait()
	if o.state.Alarm != nil && o.state.Alarm.State == api.Ended {
		maps.DeleteFunc(o.state.Deliveries, func(_ string, d *delivery) bool {
			return d.Message == nil && len(d.Known) == 0
		})
		if len(o.state.Deliveries) == 0 {
			o.state.Alarm = nil
			clear(o.attempts)
		}
	}
	if unsaved == nil {
		unsaved = o.save()
	}
	return errors.Join(unread, err, unsaved)
}

// observe raises and clears the alarm.
func (o *Outage) observe(tx *store.Tx, lost *api.Alarm) {
	now, a := o.manager.config.Now(), o.state.Alarm
	active := a != nil && a.State == api.Standing
	switch {
	case lost != nil && active:
		a.Quiet, o.back = time.Time{}, time.Time{}
	case lost != nil:
		booting := o.Starting || slices.ContainsFunc(store.Hosts().Scan(tx), fault.RestartsController)
		if booting && tx.Now().Sub(lost.Raised) < restartGrace {
			return
		}
		for _, d := range o.state.Deliveries { // a receiver that missed the last end still has the alarm
			if had, knows := d.Known[lost.ID]; knows {
				had.Raised = lost.Raised
				d.Known[lost.ID] = had
			}
		}
		a = new(*lost)
		a.Text = "as seen from " + o.controller + ": " + a.Text
		o.state.Alarm, o.back, o.unstable = a, time.Time{}, now.Sub(o.cleared) < time.Hour
	case !active:
	case o.back.IsZero():
		a.Quiet, o.back = tx.Now(), now
	case now.Sub(o.back) >= unstableQuiet, now.Sub(o.back) >= outageQuiet && !o.unstable:
		a.State, a.Cleared, a.Quiet, o.cleared = api.Ended, a.Quiet, time.Time{}, now
	}
}

// plan returns a function for each receiver to which something is to be sent now.
func (o *Outage) plan(ctx context.Context, tx *store.Tx) (sends []func()) {
	alarm, now := o.state.Alarm, tx.Now()
	only := &moment{now: now, alarms: map[string]*api.Alarm{alarm.ID: alarm}, outage: true}
	kept := map[string]*delivery{}
	for _, r := range receivers().Scan(tx) {
		if r.Type == api.Heartbeat || alarm.Severity.Rank() < r.Severity.Rank() {
			continue
		}
		d, a := o.state.Deliveries[r.Name], o.attempts[r.Name]
		if d == nil {
			d = &delivery{Schema: 1}
		}
		if a == nil {
			a = &attempt{}
		}
		kept[r.Name], o.attempts[r.Name] = d, a
		if r.Type == api.Alertmanager {
			sends = append(sends, o.planAlerts(ctx, tx, r, d)...)
			continue
		}
		if d.Message == nil {
			d.Summary = now // the daily summary is that of the active controller
			next, message, _ := d.next(r, only)
			if next.Summary, next.Message = (time.Time{}), message; message != nil {
				message.ID, message.Site = tx.NextID(), siteName(tx)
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
	if o.note(r, a, err); accepted(err) {
		d.Message = nil
	}
}

func (o *Outage) note(r *api.Receiver, a *attempt, err error) {
	if a.note(err, o.manager.config.Now()); err != nil {
		o.manager.config.Log.Warn("cannot notify a receiver about quorum", "receiver", r.Name, "error", err)
	}
}

// planAlerts fires or resolves the alarm in an Alertmanager. Without quorum it also extends the site's alerts that
// still fire there: they would expire, and count as resolved. Those that a majority has resolved stay so.
func (o *Outage) planAlerts(ctx context.Context, tx *store.Tx, r *api.Receiver, d *delivery) []func() {
	m, a, alarm := o.manager, o.attempts[r.Name], o.state.Alarm
	now, site, ended := tx.Now(), siteName(tx), alarm.State == api.Ended
	if ended && len(d.Known) == 0 || m.config.Now().Before(a.retry) || !ended && m.config.Now().Before(a.beat) {
		return nil
	}
	var stale []alert
	if !ended {
		d.Known = map[string]known{alarm.ID: {Raised: alarm.Raised, Severity: alarm.Severity}}
	}
	if !ended && alarm.Quiet.IsZero() {
		_, stale = resolveMissing(alerts(r, m.picture(tx), site, now), nil, now)
	}
	return []func(){func() {
		err := m.alert(ctx, r, []alert{alertOf(alarm, site, now)}, now)
		if o.note(r, a, err); err != nil {
			return
		}
		if a.beat = m.config.Now().Add(alertsEvery); ended {
			d.Known, a.beat = nil, time.Time{}
		}
		if len(stale) == 0 {
			return
		}
		if stale, err = m.stillFiring(ctx, r, site, stale); err == nil {
			err = m.alert(ctx, r, stale, now)
		}
		if err != nil { // no reason to send the alarm less often: a proxy may pass on POST only
			m.config.Log.Warn("cannot keep alerts from expiring", "receiver", r.Name, "error", err)
		}
	}}
}

// load reads the state of the process before, once.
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
	o.state.Alarm, o.state.Deliveries, o.saved = state.Alarm, state.Deliveries, string(text)
	return nil
}

func (o *Outage) save() error {
	text, err := json.Marshal(o.state)
	if err == nil && o.files != nil && string(text) != o.saved {
		err = o.files.Write(outageFile, text)
	}
	if o.saved = string(text); err != nil { // not tried again until it changes
		return fmt.Errorf("cannot save which receivers were notified about quorum: %w", err)
	}
	return nil
}
