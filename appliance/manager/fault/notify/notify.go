package notify

import (
	"slices"
	"time"

	"roost/appliance/api"
)

// Values of a notification's Change field.
const (
	raised    = "raised"
	worse     = "worse"
	cleared   = "cleared"
	reminder  = "reminder" // alarms are still active and unacknowledged
	summary   = "summary"  // daily summary of low-severity alarms
	heartbeat = "heartbeat"
	test      = "test"
)

// message builds a notification about alarms. Its ID and site are set when it is stored.
func (p *plan) message(change string, alarms []*api.Alarm) *api.Notification {
	out := &api.Notification{Time: p.state.now.UTC(), Change: change, More: len(alarms) - 1}
	for i, a := range alarms[:min(len(alarms), maxListed)] {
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

// markSent records alarms as sent, so that the receiver is notified when they clear.
func (p *plan) markSent(alarms []*api.Alarm) {
	for i, a := range alarms {
		switch {
		case a.State == "": // a summary of dropped alarms, which never clears
			p.Cursor = max(p.Cursor, p.state.merged.Last)
		case i < maxListed && len(p.Known) < maxKnown:
			p.Known[a.ID] = sentAlarm{Raised: a.Raised, Severity: a.Severity, Sent: p.state.now.UTC()}
			if end := p.state.log.of(a.ID).end(a.Raised); end != nil {
				p.need(end.ID)
			}
		case p.state.isActive(a.ID):
			p.Counted = append(p.Counted, a.ID)
		}
	}
}

func (p *plan) notifyEscalated() *api.Notification {
	list, _ := p.due(p.escalated)
	if len(list) == 0 {
		return nil
	}
	alarms := sorted(list)
	for _, a := range alarms {
		p.Known[a.ID] = sentAlarm{Raised: a.Raised, Severity: a.Severity, Sent: p.state.now.UTC()}
	}
	return p.message(worse, alarms)
}

func (p *plan) notifyRaised() *api.Notification {
	list, others := p.due(p.raised)
	if len(list) == 0 {
		return nil
	}
	alarms := sorted(list)
	since := p.state.now.Sub(p.Burst.Began)
	if since < 0 || since >= burstWindow {
		p.Burst = burst{Began: p.state.now.UTC()}
	}
	if p.Burst.Count > 0 && p.Burst.Count+len(alarms) > maxBurst && alarms[0].Severity.Rank() <= p.Burst.Worst.Rank() {
		p.wakeAt(p.Burst.Began.Add(burstWindow))
		return nil
	}
	p.Burst.Count += len(alarms)
	if alarms[0].Severity.Rank() > p.Burst.Worst.Rank() {
		p.Burst.Worst = alarms[0].Severity
	}
	p.raised = others
	p.markSent(alarms)
	return p.message(raised, alarms)
}

// remind repeats unacknowledged major and critical alarms.
func (p *plan) remind() *api.Notification {
	var list []change
	for id, sent := range p.Known {
		a := p.state.alarms[id]
		if !p.state.isActive(id) || a.Acknowledged != nil || !a.QuietSince.IsZero() || !a.Raised.Equal(sent.Raised) ||
			!p.visible(a) {
			continue
		}
		interval := 24 * time.Hour
		switch {
		case a.Severity == api.Critical && sent.Reminders == 0:
			interval = 30 * time.Minute
		case a.Severity == api.Critical:
			interval = 4 * time.Hour
		case a.Severity != api.Major:
			continue
		}
		if at := sent.Sent.Add(interval); at.After(p.state.now) {
			p.wakeAt(at)
		} else {
			list = append(list, change{alarm: a})
		}
	}
	if len(list) == 0 {
		return nil
	}
	alarms := sorted(list)
	for _, a := range alarms {
		sent := p.Known[a.ID]
		sent.Sent = p.state.now.UTC()
		sent.Reminders++
		p.Known[a.ID] = sent
	}
	return p.message(reminder, alarms)
}

func (p *plan) notifyCleared() *api.Notification {
	list, others := p.due(p.cleared)
	if len(list) == 0 {
		return nil
	}
	p.cleared = others
	alarms := sorted(list)
	for _, a := range alarms {
		delete(p.Known, a.ID)
	}
	return p.message(cleared, alarms)
}

// summarize builds the daily summary of low-severity alarms.
func (p *plan) summarize() *api.Notification {
	now := p.state.now
	due := time.Date(now.Year(), now.Month(), now.Day(), summaryHour, 0, 0, 0, now.Location())
	if due.After(now) {
		due = due.AddDate(0, 0, -1)
	}
	if !p.Summary.Before(due) {
		return nil
	}
	p.Summary = due.UTC()
	var list []change
	for _, a := range p.state.alarms {
		_, single := p.receiver.Delay(a.Severity)
		small := !single || a.Severity.Rank() <= api.Minor.Rank()
		if small && p.state.isActive(a.ID) && a.Acknowledged == nil && a.QuietSince.IsZero() && p.visible(a) {
			list = append(list, change{alarm: a})
		}
	}
	if len(list) == 0 {
		return nil
	}
	alarms := sorted(list)
	// such systems keep an incident open until it clears
	if p.receiver.Type == api.Webhook || p.receiver.Type == api.SNMP {
		p.markSent(slices.DeleteFunc(slices.Clone(alarms[:min(len(alarms), maxListed)]), func(a *api.Alarm) bool {
			_, single := p.receiver.Delay(a.Severity)
			return single || !p.Known[a.ID].Raised.IsZero()
		}))
	}
	return p.message(summary, alarms)
}
