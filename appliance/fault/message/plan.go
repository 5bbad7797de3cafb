package message

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/fault"
	"roost/appliance/fault/catalogue"
)

const (
	gather   = 10 * time.Second // a younger alarm does not go with the message about another one
	clearing = time.Minute      // alarms that end within it are told of together

	// A receiver is told of so many new alarms within burstTime. Further ones come in one message when it is over,
	// unless they are more severe than those before.
	mostNew   = 20
	burstTime = 5 * time.Minute

	mostListed = 20   // alarms in a message; of others it has the number
	mostKnown  = 5000 // alarms that a receiver knows by name

	morning = 8 // hour of the daily summary
)

// plan is one decision in the making.
type plan struct {
	delivery
	receiver *api.Receiver
	moment   *moment
	again    time.Time
	needed   []string // events that must stay ahead of the cursor

	fresh, worse, over []news
}

// news is an alarm that a receiver is to be told of.
type news struct {
	alarm *api.Alarm
	since time.Time
	wait  time.Duration
	event string // from which the log is needed until then; empty: it is not
}

// look finds out what the receiver does not know.
func (p *plan) look() {
	counted := map[string]bool{}
	for _, id := range p.Counted {
		counted[id] = true
	}
	for id, a := range p.moment.alarms {
		wait, single := p.receiver.Delay(a.Severity)
		if p.Initial && p.moment.log.of(id).event == "" { // it is older than the receiver
			wait, single = 0, true
		}
		if a.State != api.Standing || counted[id] || !single || !p.visible(a) {
			continue
		}
		had, course := p.Known[id], p.moment.log.of(id)
		isNew, isWorse := had.Raised.IsZero(), had.Raised.Equal(a.Raised) && a.Severity.Rank() > had.Severity.Rank()
		switch {
		case !a.Quiet.IsZero() && !isManual(a.Kind): // nothing is wrong at this moment: it ends soon, or returns
			if isNew {
				p.need(course.event)
			}
		case isNew:
			p.fresh = append(p.fresh, news{a, later(course.since, a.Raised), wait, course.event})
		case isWorse && a.Severity == api.Critical:
			p.worse = append(p.worse, news{a, later(course.worse, a.Changed), 0, ""})
		case isWorse:
			p.worse = append(p.worse, news{a, later(course.worse, a.Changed), wait, ""})
		}
	}
	for id, had := range p.Known {
		if !p.moment.stands(id) || !p.moment.alarms[id].Raised.Equal(had.Raised) {
			p.over = append(p.over, p.ended(id, had.Raised))
		}
	}
	p.fresh = append(p.fresh, p.missed()...)
	if m := p.moment.merged; m != nil && m.Worst.Rank() >= p.receiver.Severity.Rank() {
		p.fresh = append(p.fresh, news{alarm: standIn(m), event: m.Last})
	}
}

// isManual reports whether alarms of a kind stand until a person ends them.
func isManual(id string) bool {
	kind, _ := catalogue.Get(id)
	return kind.Manual
}

// standIn returns an alarm, without a state, that stands for others of which only the number is known.
func standIn(m *fault.Merged) *api.Alarm {
	c := fault.NewCondition("alarms-merged", "site", nil, fmt.Sprintf(
		"%d alarms came and went while you could not be reached, and the site does not have them any more", m.Alarms))
	c.Severity = m.Worst
	kind, _ := catalogue.Get(c.Kind)
	return &api.Alarm{ID: "merged-" + m.Last, Condition: c, Title: kind.Title, Raised: m.Since, Cleared: m.Until}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

func (p *plan) need(event string) {
	if event != "" {
		p.needed = append(p.needed, event)
	}
}

// visible reports whether people are to see a standing alarm: it is no consequence of one that is as severe, nobody has
// put it aside, and nobody works on its host.
func (p *plan) visible(a *api.Alarm) bool {
	cause := p.moment.alarms[a.Cause]
	if cause != nil && cause.Severity.Rank() >= a.Severity.Rank() ||
		a.Shelved != nil && p.moment.now.Before(a.Shelved.Until) {
		return false
	}
	return p.concerns(a, a.Severity)
}

// despiteLock are the kinds that are sent for a locked host, too. Maintenance does not explain them, or they affect
// the entire site although a controller reports them.
var despiteLock = []string{
	"host-locked-long", "custom", "site-address-lost", "site-port-unavailable", "store-rolled-back",
}

// concerns reports whether a receiver hears of such alarms at all. That it was away itself, it knows. Lost quorum is
// for [Outage] to report.
func (p *plan) concerns(a *api.Alarm, severity api.Severity) bool {
	serviced := p.moment.serviced[a.Root()] && !slices.Contains(despiteLock, a.Kind)
	own := a.Kind == undelivered && a.Entity == entity(p.receiver.Name)
	return severity.Rank() >= p.receiver.Severity.Rank() && !serviced && !own &&
		(a.Kind == fault.QuorumLost) == p.moment.outage
}

// ended returns an alarm that is over, as far as that is known.
func (p *plan) ended(id string, raised time.Time) news {
	end := p.moment.log.of(id).end(raised)
	out := news{alarm: &api.Alarm{ID: id, Raised: raised, Cleared: p.moment.now}, wait: clearing}
	if end != nil {
		out.event, out.since = end.ID, end.Time
		out.alarm = &api.Alarm{
			ID: id, Condition: end.Condition, Title: end.Title, State: api.Ended, Raised: raised, Cleared: end.Time,
			Name: end.Entity,
		}
		if kind, known := catalogue.Get(end.Kind); known && len(kind.Remedy) > 0 {
			out.alarm.Remedy = kind.Remedy[0].Do
		}
	}
	if have := p.moment.alarms[id]; have != nil && have.State == api.Ended && have.Raised.Equal(raised) {
		out.alarm = have
	}
	return out
}

// missed returns alarms that people had to hear of, and that ended while the receiver was away.
func (p *plan) missed() (out []news) {
	for id, course := range p.moment.log.alarms {
		if p.moment.stands(id) || !p.Known[id].Raised.IsZero() {
			continue
		}
		for _, s := range slices.Backward(course.past) {
			wait, single := p.receiver.Delay(s.worst)
			isShort := s.stood >= 0 && s.stood < wait
			if s.event == "" || !single || isShort {
				continue
			}
			a := *p.ended(id, s.end.Raised).alarm
			a.Severity = s.worst
			if p.concerns(&a, s.worst) {
				out = append(out, news{&a, s.end.Time, 0, s.event})
			}
			break
		}
	}
	return p.causes(out)
}

// causes leaves out alarms that followed from others at their time.
func (p *plan) causes(list []news) (out []news) {
	if len(list) == 0 {
		return nil
	}
	var all []*api.Alarm
	byID := map[string]*api.Alarm{}
	add := func(a *api.Alarm) {
		if copied := *a; byID[a.ID] == nil {
			copied.State = api.Standing // so that it is taken for a cause
			byID[a.ID], all = &copied, append(all, &copied)
		}
	}
	for _, n := range list {
		add(n.alarm)
	}
	for _, a := range p.moment.alarms {
		if a.State != api.Pending {
			add(a)
		}
	}
	fault.Explain(all, p.moment.hosts...)
	for _, n := range list {
		cause := byID[byID[n.alarm.ID].Cause]
		if cause == nil || cause.Severity.Rank() < n.alarm.Severity.Rank() || !overlap(cause, n.alarm) {
			out = append(out, n)
		}
	}
	return out
}

// overlap reports whether two alarms stood at the same time. The second one is over.
func overlap(a, b *api.Alarm) bool {
	return a.Raised.Before(b.Cleared) && (a.Cleared.IsZero() || b.Raised.Before(a.Cleared))
}

// due splits news into those that are told of now and the others. None are, before one of them has waited for long
// enough; then all but the youngest.
func (p *plan) due(list []news) (now, others []news) {
	isDue := false
	for _, n := range list {
		at := n.since.Add(n.wait)
		if at.After(p.moment.now) && !n.since.After(p.moment.now) { // else the clock was set back
			p.ask(at)
			continue
		}
		isDue = true
	}
	if !isDue {
		return nil, list
	}
	for _, n := range list {
		if age := p.moment.now.Sub(n.since); age >= 0 && age < min(gather, n.wait) {
			others = append(others, n)
		} else {
			now = append(now, n)
		}
	}
	return now, others
}

func (p *plan) ask(at time.Time) {
	if at.Before(p.again) {
		p.again = at
	}
}

// sorted returns the alarms of news, the most severe and oldest first.
func sorted(list []news) []*api.Alarm {
	slices.SortFunc(list, func(a, b news) int {
		return cmp.Or(
			cmp.Compare(b.alarm.Severity.Rank(), a.alarm.Severity.Rank()), a.alarm.Raised.Compare(b.alarm.Raised),
			strings.Compare(a.alarm.ID, b.alarm.ID),
		)
	})
	out := make([]*api.Alarm, len(list))
	for i, n := range list {
		out[i] = n.alarm
	}
	return out
}
