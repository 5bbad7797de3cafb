package message

import (
	"slices"
	"time"

	"roost/appliance/api"
)

// Changes that a message tells of.
const (
	raised    = "raised"
	worse     = "worse"
	cleared   = "cleared"
	reminder  = "reminder" // alarms still stand, and nobody has acknowledged them
	summary   = "summary"  // what needs no hurry, once a day
	heartbeat = "heartbeat"
	test      = "test"
)

// message returns a message about alarms. Its id and site are set when it is written.
func (p *plan) message(change string, about []*api.Alarm) *api.Notification {
	out := &api.Notification{Time: p.moment.now.UTC(), Change: change, More: len(about) - 1}
	for i, a := range about[:min(len(about), mostListed)] {
		notice := api.AlarmNotice{
			ID: a.ID, Kind: a.Kind, Severity: a.Severity, Entity: a.Entity, Name: a.Name, Title: a.Title, Text: a.Text,
			Remedy: a.Remedy, Next: a.Next, Raised: a.Raised, Cleared: a.Cleared,
		}
		if i == 0 {
			out.Alarm = &notice
		} else {
			out.Others = append(out.Others, notice)
		}
	}
	return out
}

// know notes that the receiver is told of standing alarms, and of alarms that it is to hear the end of.
func (p *plan) know(about []*api.Alarm) {
	for i, a := range about {
		switch {
		case a.State == "": // it stands for others, and has no end
			p.Cursor = max(p.Cursor, p.moment.merged.Last)
		case i < mostListed && len(p.Known) < mostKnown:
			p.Known[a.ID] = known{Raised: a.Raised, Severity: a.Severity, Told: p.moment.now.UTC()}
			if end := p.moment.log.of(a.ID).end(a.Raised); end != nil {
				p.need(end.ID)
			}
		case p.moment.stands(a.ID):
			p.Counted = append(p.Counted, a.ID)
		}
	}
}

func (p *plan) tellWorse() *api.Notification {
	list, _ := p.due(p.worse)
	if len(list) == 0 {
		return nil
	}
	about := sorted(list)
	for _, a := range about {
		p.Known[a.ID] = known{Raised: a.Raised, Severity: a.Severity, Told: p.moment.now.UTC()}
	}
	return p.message(worse, about)
}

func (p *plan) tellFresh() *api.Notification {
	list, others := p.due(p.fresh)
	if len(list) == 0 {
		return nil
	}
	about := sorted(list)
	since := p.moment.now.Sub(p.Burst.Began)
	if since < 0 || since >= burstTime {
		p.Burst = burst{Began: p.moment.now.UTC()}
	}
	if p.Burst.Count > 0 && p.Burst.Count+len(about) > mostNew && about[0].Severity.Rank() <= p.Burst.Worst.Rank() {
		p.ask(p.Burst.Began.Add(burstTime))
		return nil
	}
	p.Burst.Count += len(about)
	if about[0].Severity.Rank() > p.Burst.Worst.Rank() {
		p.Burst.Worst = about[0].Severity
	}
	p.fresh = others
	p.know(about)
	return p.message(raised, about)
}

// remind tells again of alarms that nobody has acknowledged.
func (p *plan) remind() *api.Notification {
	var list []news
	for id, had := range p.Known {
		a := p.moment.alarms[id]
		if !p.moment.stands(id) || a.Acknowledged != nil || !a.Quiet.IsZero() || !a.Raised.Equal(had.Raised) ||
			!p.visible(a) {
			continue
		}
		pause := 24 * time.Hour
		switch {
		case a.Severity == api.Critical && had.Reminders == 0:
			pause = 30 * time.Minute
		case a.Severity == api.Critical:
			pause = 4 * time.Hour
		case a.Severity != api.Major:
			continue
		}
		if at := had.Told.Add(pause); at.After(p.moment.now) {
			p.ask(at)
		} else {
			list = append(list, news{alarm: a})
		}
	}
	if len(list) == 0 {
		return nil
	}
	about := sorted(list)
	for _, a := range about {
		had := p.Known[a.ID]
		had.Told, had.Reminders = p.moment.now.UTC(), had.Reminders+1
		p.Known[a.ID] = had
	}
	return p.message(reminder, about)
}

func (p *plan) tellOver() *api.Notification {
	list, others := p.due(p.over)
	if len(list) == 0 {
		return nil
	}
	p.over = others
	about := sorted(list)
	for _, a := range about {
		delete(p.Known, a.ID)
	}
	return p.message(cleared, about)
}

// summarise tells once a day of what needs no hurry.
func (p *plan) summarise() *api.Notification {
	now := p.moment.now
	due := time.Date(now.Year(), now.Month(), now.Day(), morning, 0, 0, 0, now.Location())
	if due.After(now) {
		due = due.AddDate(0, 0, -1)
	}
	if !p.Summary.Before(due) {
		return nil
	}
	p.Summary = due.UTC()
	var list []news
	for _, a := range p.moment.alarms {
		_, single := p.receiver.Delay(a.Severity)
		small := !single || a.Severity.Rank() <= api.Minor.Rank()
		if small && p.moment.stands(a.ID) && a.Acknowledged == nil && a.Quiet.IsZero() && p.visible(a) {
			list = append(list, news{alarm: a})
		}
	}
	if len(list) == 0 {
		return nil
	}
	about := sorted(list)
	if p.receiver.Type == api.Webhook || p.receiver.Type == api.SNMP { // programs keep a case open until it clears
		p.know(slices.DeleteFunc(slices.Clone(about[:min(len(about), mostListed)]), func(a *api.Alarm) bool {
			_, single := p.receiver.Delay(a.Severity)
			return single || !p.Known[a.ID].Raised.IsZero()
		}))
	}
	return p.message(summary, about)
}
