package message

import (
	"context"
	"errors"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

const (
	lateFor  = time.Hour // after which a letter is given up
	mostLate = 20        // letters to one receiver; further ones are not sent again
)

// late is a letter that a relay did not take yet for some addresses. Many relays put off whoever they do not know, and
// take the next attempt some minutes later.
type late struct {
	to       []string
	message  *api.Notification
	problem  string // as people see it meanwhile
	since    time.Time
	retry    time.Time // no attempt before
	failures int
	sending  bool
}

// putOff keeps a message for the addresses that a relay is to be asked for again. The others have it.
func (m *Manager) putOff(p parcel, refusal error) {
	var some *partial
	if !errors.As(refusal, &some) || len(some.later) == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if a, now := m.attempt(p.to.Name), m.config.Now(); len(a.late) < mostLate {
		a.late = append(a.late, &late{
			to: some.later, message: p.message, problem: refusal.Error(), since: now, retry: now.Add(firstPause),
		})
	}
}

// dueLate returns the letters to a receiver that are to be sent again now. The caller holds mu.
func (a *attempt) dueLate(r *api.Receiver, now time.Time) (due []parcel) {
	for _, l := range a.late {
		if !l.sending && !now.Before(l.retry) {
			l.sending = true
			to := *r
			to.To = l.to
			due = append(due, parcel{to: &to, message: l.message, late: l})
		}
	}
	return due
}

// insist sends a late letter again. When it has arrived, the alarm about it is over.
func (m *Manager) insist(ctx context.Context, p parcel) {
	err := m.send(ctx, p.to, p.message)
	m.mu.Lock()
	a, l, now := m.attempt(p.to.Name), p.late, m.config.Now()
	l.sending, l.failures = false, l.failures+1
	l.retry = now.Add(pause(l.failures, 0))
	var some *partial
	if errors.As(err, &some) {
		l.to = some.later
	}
	if err == nil || len(l.to) == 0 || now.Sub(l.since) >= lateFor {
		a.late = slices.DeleteFunc(a.late, func(other *late) bool { return other == l })
	}
	recovered := err == nil && a.problem == l.problem
	if recovered {
		a.problem = ""
	}
	m.mu.Unlock()
	if !recovered {
		return
	}
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		tx.Settle(source, entity(p.to.Name), complaint(tx, p.to, nil))
		return nil
	})
	if err != nil && ctx.Err() == nil {
		m.config.Log.Warn("cannot note that a late message has arrived", "receiver", p.to.Name, "error", err)
	}
}
