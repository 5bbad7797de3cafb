package notify

import (
	"maps"
	"slices"
	"sort"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/fault"
)

// delivery is the notification state of one receiver. It is stored before a notification is sent, and again after
// delivery.
type delivery struct {
	Schema int `json:"schema"` // 1
	// Cursor is the last event that has been fully processed for the receiver.
	Cursor  string               `json:"cursor,omitempty"`
	Known   map[string]sentAlarm `json:"known,omitempty"`   // active alarms that were sent individually, by ID
	Counted []string             `json:"counted,omitempty"` // IDs of active alarms that were only included in a count
	Burst   burst                `json:"burst,omitzero"`
	Summary time.Time            `json:"summary"` // time when the last daily summary was due
	// Initial marks a new receiver, which gets the existing active alarms without delay.
	Initial bool `json:"initial,omitempty"`

	// Notification in flight; no other is created until it is delivered.
	Message   *api.Notification `json:"message,omitempty"`
	Delivered time.Time         `json:"delivered,omitzero"`
}

// sentAlarm is the state of an alarm as last sent to a receiver.
type sentAlarm struct {
	Raised    time.Time    `json:"raised"` // distinguishes occurrences of the same alarm
	Severity  api.Severity `json:"severity"`
	Sent      time.Time    `json:"told"` // time of the last notification; frozen: stored name
	Reminders int          `json:"reminders,omitempty"`
}

// burst counts the new alarms sent to a receiver within burstWindow.
type burst struct {
	Began time.Time    `json:"began,omitzero"`
	Count int          `json:"count,omitempty"`
	Worst api.Severity `json:"worst,omitempty"`
}

// siteState is the input for deciding on a notification, in addition to the receiver and its delivery state.
type siteState struct {
	now           time.Time             // current time in the time zone of the daily summary
	alarms        map[string]*api.Alarm // active or cleared within the last day, with their causes
	inMaintenance map[string]bool       // entities (host/ID) of hosts that an operator took out of service
	planned       map[string]*api.Alarm // causes that are never sent; see [fault.Maintenance]
	hosts         []*api.Host
	placement     *api.Placement
	log           history
	merged        *fault.Merged // alarms whose events were dropped before delivery; may be nil
	outage        bool          // the only alarm is that of an [Outage]
}

const maxCursorLag = 200 // events that the cursor may lag behind, so that it is rarely written

// next returns the receiver's new delivery state, the notification to send now (if any), and the latest time at which
// to call next again. Without a notification, the state changes only when it is worth a write.
func (d delivery) next(r *api.Receiver, m *siteState) (next delivery, message *api.Notification, again time.Time) {
	d.rewind(m.now)
	p := plan{delivery: d, receiver: r, state: m, again: m.now.Add(time.Minute)}
	p.Known = map[string]sentAlarm{}
	maps.Copy(p.Known, d.Known)
	p.Counted = slices.DeleteFunc(slices.Clone(d.Counted), func(id string) bool { return !m.isActive(id) })
	p.diff()
	p.Initial = false
	d.Initial = false
	for _, build := range []func() *api.Notification{
		p.notifyEscalated, p.notifyRaised, p.remind, p.notifyCleared, p.summarize,
	} {
		message = build()
		if message != nil {
			break
		}
	}
	processed := p.processed()
	if message == nil && processed < maxCursorLag && (processed == 0 || !m.hidesPlanned()) {
		d.Summary = p.Summary
		return d, nil, p.again
	}
	if processed > 0 {
		p.Cursor = m.log.ids[processed-1]
	}
	return p.delivery, message, p.again
}

// rewind resets the future times that remain after the clock was set back. They would delay reminders and summaries.
func (d *delivery) rewind(now time.Time) {
	if d.Summary.Sub(now) > day { // a smaller correction would repeat a summary
		d.Summary = now.UTC()
	}
	if d.Delivered.After(now) {
		d.Delivered = now.UTC()
	}
	d.Known = maps.Clone(d.Known)
	for id, sent := range d.Known {
		if sent.Sent.After(now) {
			sent.Sent = now.UTC()
			d.Known[id] = sent
		}
	}
}

// processed returns the number of leading events in the log that are no longer needed.
func (p *plan) processed() int {
	for _, n := range slices.Concat(p.raised, p.cleared) {
		p.need(n.event)
	}
	count := len(p.state.log.ids)
	for _, event := range p.needed {
		count = min(count, sort.SearchStrings(p.state.log.ids, event))
	}
	return count
}

// hidesPlanned reports whether maintenance is the cause of an alarm. The cursor must then pass the alarm's event, or
// the alarm would be sent as a missed one after the maintenance has ended.
func (m *siteState) hidesPlanned() bool {
	for _, a := range m.alarms {
		if m.planned[a.Cause] != nil {
			return true
		}
	}
	return false
}

func (m *siteState) isActive(id string) bool {
	a := m.alarms[id]
	return a != nil && a.State == api.Active
}
