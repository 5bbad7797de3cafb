package message

import (
	"maps"
	"slices"
	"sort"
	"time"

	"roost/appliance/api"
	"roost/appliance/fault"
)

// delivery is how far a receiver was told. It is written before a message is sent, and when it arrived.
type delivery struct {
	Schema int `json:"schema"` // 1
	// the receiver was told of all that follows from events up to this one
	Cursor  string           `json:"cursor,omitempty"`
	Known   map[string]known `json:"known,omitempty"`   // standing alarms that it was told of, by id
	Counted []string         `json:"counted,omitempty"` // ids of others, of which it was told the number
	Burst   burst            `json:"burst,omitzero"`
	Summary time.Time        `json:"summary"` // when the last daily summary was due
	// the receiver is new, and gets the active alarms without their delays
	Initial bool `json:"initial,omitempty"`

	Message   *api.Notification `json:"message,omitempty"` // on its way; no other one is made until it arrives
	Delivered time.Time         `json:"delivered,omitzero"`
}

// known is what a receiver knows of an alarm.
type known struct {
	Raised    time.Time    `json:"raised"` // tells an alarm from an earlier one of the same id
	Severity  api.Severity `json:"severity"`
	Told      time.Time    `json:"told"` // last
	Reminders int          `json:"reminders,omitempty"`
}

// burst counts the new alarms that a receiver was told of within burstTime.
type burst struct {
	Began time.Time    `json:"began,omitzero"`
	Count int          `json:"count,omitempty"`
	Worst api.Severity `json:"worst,omitempty"`
}

// moment is what decides about a message, beside the receiver and how far it was told.
type moment struct {
	now      time.Time             // in the time zone of the daily summary
	alarms   map[string]*api.Alarm // that stand, or stood within the last day, with their causes
	serviced map[string]bool       // host/ID of hosts that somebody took out of service
	hosts    []*api.Host
	log      history
	merged   *fault.Merged // alarms that the log had to drop before the receiver was told of them; nil: none
	outage   bool          // the alarm is that of an [Outage]
}

const behind = 200 // events by which a place in the log may lag, so that it is seldom written

// next returns the message that a receiver is to get now, how far it was told then, and when to ask again at the
// latest. Without a message, the record changes only when it is worth writing.
func (d delivery) next(r *api.Receiver, m *moment) (next delivery, message *api.Notification, again time.Time) {
	d.rewind(m.now)
	p := plan{delivery: d, receiver: r, moment: m, again: m.now.Add(time.Minute)}
	p.Known = map[string]known{}
	maps.Copy(p.Known, d.Known)
	p.Counted = slices.DeleteFunc(slices.Clone(d.Counted), func(id string) bool { return !m.stands(id) })
	p.look()
	p.Initial, d.Initial = false, false
	for _, tell := range []func() *api.Notification{p.tellWorse, p.tellFresh, p.remind, p.tellOver, p.summarise} {
		if message = tell(); message != nil {
			break
		}
	}
	place := p.place()
	if message == nil && place < behind {
		d.Summary = p.Summary
		return d, nil, p.again
	}
	if place > 0 {
		p.Cursor = m.log.ids[place-1]
	}
	return p.delivery, message, p.again
}

// rewind corrects the times that a clock wrote before it was set back: they would hold back reminders and summaries.
func (d *delivery) rewind(now time.Time) {
	if d.Summary.Sub(now) > aDay { // less would repeat a summary
		d.Summary = now.UTC()
	}
	if d.Delivered.After(now) {
		d.Delivered = now.UTC()
	}
	d.Known = maps.Clone(d.Known)
	for id, had := range d.Known {
		if had.Told.After(now) {
			had.Told = now.UTC()
			d.Known[id] = had
		}
	}
}

// place returns how many events of the log need not be read again.
func (p *plan) place() int {
	for _, n := range slices.Concat(p.fresh, p.over) {
		p.need(n.event)
	}
	place := len(p.moment.log.ids)
	for _, event := range p.needed {
		place = min(place, sort.SearchStrings(p.moment.log.ids, event))
	}
	return place
}

func (m *moment) stands(id string) bool {
	a := m.alarms[id]
	return a != nil && a.State == api.Standing
}
