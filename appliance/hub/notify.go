package hub

import (
	"cmp"
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/hub/database"
	"roost/images/sleep"
)

const (
	heartbeatInterval = 5 * time.Minute
	// notifyRounds is the number of the hub's intervals between notifications. Alarms of that time share one.
	notifyRounds = 5
	maxListed    = 20 // alarms in a notification
)

// delivery is one attempt to notify a receiver. It runs without the hub's lock.
type delivery struct {
	send func(context.Context) error
	sent map[string]sentAlarm // replaces those of the receiver after a success; nil: no change
}

// notify notifies the receivers until ctx ends. A slow receiver does not delay the others.
func (h *Hub) notify(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for sleep.For(ctx, notifyRounds*h.config.Interval) {
		h.mu.Lock()
		now := h.config.Now()
		for _, r := range h.receivers {
			if r.sending || now.Before(r.next) {
				continue
			}
			if d := h.nextDelivery(r, now); d != nil {
				r.sending = true
				running.Go(func() { h.finishDelivery(ctx, r, d, d.send(ctx)) })
			}
		}
		h.mu.Unlock()
	}
}

func (h *Hub) finishDelivery(ctx context.Context, r *receiver, d *delivery, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.config.Now()
	if r.sending = false; err != nil {
		r.failures, r.Problem, r.nextHeartbeat = min(r.failures+1, 7), err.Error(), time.Time{}
		backoff := sleep.Backoff{First: notifyRounds * h.config.Interval, Max: 10 * time.Minute}
		r.next = now.Add(backoff.Delay(r.failures))
		h.config.Log.Warn("cannot notify a receiver; retrying", "receiver", r.Name, "error", err)
		return
	}
	r.failures, r.Problem, r.Delivered = 0, "", now.UTC()
	if d.sent == nil || h.receivers[r.Name] != r {
		return
	}
	r.Sent = d.sent
	if err := h.db.Write(ctx, database.Change{Table: database.Receivers, ID: r.Name, Value: r}); err != nil {
		h.config.Log.Warn("cannot record a notification; a restart repeats it", "error", err)
	}
}

// nextDelivery returns what is due for a receiver, or nil.
func (h *Hub) nextDelivery(r *receiver, now time.Time) *delivery {
	to := r.Receiver
	send := func(n *api.Notification) func(context.Context) error {
		return func(ctx context.Context) error { return h.sender.Send(ctx, &to, n) }
	}
	if r.Type == api.Alertmanager {
		return h.alertDelivery(r, now)
	}
	if r.Type != api.Heartbeat {
		if n, sent := h.changes(r, now); n != nil {
			return &delivery{send: send(n), sent: sent}
		}
	}
	if (r.Type == api.Heartbeat || r.Heartbeat) && !now.Before(r.nextHeartbeat) {
		r.nextHeartbeat = now.Add(heartbeatInterval)
		return &delivery{send: send(h.notification("heartbeat", nil))}
	}
	return nil
}

// alarmsFor returns the active alarms that a receiver selects.
func (h *Hub) alarmsFor(r *receiver) []*alarm {
	selector, _ := api.ParseSelector(r.Select) // validated when it was stored
	return slices.DeleteFunc(h.activeAlarms(&api.Person{}, selector), func(a *alarm) bool {
		return a.Severity.Rank() < r.Severity.Rank()
	})
}

func (h *Hub) alertDelivery(r *receiver, now time.Time) *delivery {
	r.next = now.Add(6 * notifyRounds * h.config.Interval)
	to, fleet, bySite := r.Receiver, h.fleet.Charter.Name, map[string][]*api.Alarm{}
	for _, a := range h.alarmsFor(r) {
		if !h.isShelved(a, now) {
			site := cmp.Or(h.showAlarm(a).Site, fleet)
			bySite[site] = append(bySite[site], &api.Alarm{
				Condition: api.Condition{Kind: a.Kind, Severity: a.Severity, Entity: a.ID, Text: a.Text},
				Name:      a.Name, Title: a.Title, Remedy: a.Remedy, Raised: a.Raised, State: api.Active,
			})
		}
	}
	return &delivery{send: func(ctx context.Context) error { return h.sender.Alert(ctx, &to, fleet, bySite) }}
}

// changes returns the notification of the alarms that are new or worse, or else of those that have cleared, and the
// sent alarms after it. It returns nil if there is nothing to send.
func (h *Hub) changes(r *receiver, now time.Time) (*api.Notification, map[string]sentAlarm) {
	var raised, cleared []api.AlarmNotice
	active, noticed := map[string]bool{}, map[string]time.Time{}
	for _, a := range h.alarmsFor(r) {
		if active[a.ID] = true; r.Sent[a.ID].Severity.Rank() >= a.Severity.Rank() || h.isShelved(a, now) {
			continue
		}
		noticed[a.ID] = cmp.Or(r.noticed[a.ID], now) // the site's clock may be wrong
		if delay, single := r.Delay(a.Severity); single && now.Sub(noticed[a.ID]) >= delay {
			raised = append(raised, noticeOf(h.showAlarm(a)))
		}
	}
	r.noticed = noticed
	for id, a := range r.Sent {
		if !active[id] && len(raised) == 0 && !h.warmingUp(now) { // until then, the hub's own alarms are incomplete
			cleared = append(cleared, api.AlarmNotice{
				ID: id, Kind: a.Kind, Severity: a.Severity, Entity: a.Entity, Title: a.Title, Text: a.Title,
				Raised: a.Raised, Cleared: now.UTC(),
			})
		}
	}
	if len(raised)+len(cleared) == 0 {
		return nil, nil
	}
	sent := map[string]sentAlarm{}
	maps.Copy(sent, r.Sent)
	for _, a := range raised {
		sent[a.ID] = sentAlarm{a.Kind, a.Severity, a.Entity, a.Title, a.Raised}
	}
	for _, a := range cleared {
		delete(sent, a.ID)
	}
	if len(raised) > 0 {
		return h.notification("raised", raised), sent
	}
	return h.notification("cleared", cleared), sent
}

// noticeOf puts the site's name into the title, because a notification has only the fleet's.
func noticeOf(a api.FleetAlarm) api.AlarmNotice {
	out := api.AlarmNotice{
		ID: a.ID, Kind: a.Kind, Severity: a.Severity, Entity: "fleet", Name: a.Name, Title: a.Title, Text: a.Text,
		Remedy: a.Remedy, Next: "roost fleet alarms", Raised: a.Raised,
	}
	if a.Site != "" {
		out.Entity, out.Title, out.Next = "site/"+a.Site, a.Site+": "+a.Title, "roost fleet show "+a.Site
	}
	return out
}

func (h *Hub) notification(change string, alarms []api.AlarmNotice) *api.Notification {
	n := &api.Notification{ID: rand.Text(), Site: h.fleet.Charter.Name, Time: h.config.Now().UTC(), Change: change}
	slices.SortFunc(alarms, func(a, b api.AlarmNotice) int {
		return cmp.Or(b.Severity.Rank()-a.Severity.Rank(), strings.Compare(a.Title, b.Title))
	})
	if len(alarms) > 0 {
		n.Alarm, n.Others, n.More = &alarms[0], alarms[1:min(len(alarms), maxListed)], len(alarms)-1
	}
	return n
}
