package notify

import (
	"context"
	"errors"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

const (
	deferralTimeout = time.Hour // a deferred email is dropped after this time
	maxDeferred     = 20        // per receiver; further emails are not retried
)

// deferredEmail is an email that a relay has temporarily rejected for some addresses. Many relays greylist unknown
// senders and accept a retry a few minutes later.
type deferredEmail struct {
	to       []string
	message  *api.Notification
	problem  string // shown to operators until the email is delivered
	since    time.Time
	retry    time.Time // time of the next attempt
	failures int
	sending  bool
}

// deferEmail queues a notification for the addresses that the relay rejected temporarily. The others have received it.
func (m *Manager) deferEmail(p outgoing, refusal error) {
	var partialErr *partialError
	if !errors.As(refusal, &partialErr) || len(partialErr.later) == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if a, now := m.attempt(p.to.Name), m.config.Now(); len(a.deferred) < maxDeferred {
		a.deferred = append(a.deferred, &deferredEmail{
			to: partialErr.later, message: p.message, problem: refusal.Error(), since: now, retry: now.Add(minBackoff),
		})
	}
}

// dueDeferred returns the receiver's deferred emails that are due for a retry. The caller holds mu.
func (a *attempt) dueDeferred(r *api.Receiver, now time.Time) (due []outgoing) {
	for _, l := range a.deferred {
		if !l.sending && !now.Before(l.retry) {
			l.sending = true
			to := *r
			to.To = l.to
			due = append(due, outgoing{to: &to, message: l.message, deferred: l})
		}
	}
	return due
}

// retryDeferred retries a deferred email, and clears the receiver's alarm if it is delivered.
func (m *Manager) retryDeferred(ctx context.Context, p outgoing) {
	err := m.send(ctx, p.to, p.message)
	m.mu.Lock()
	a := m.attempt(p.to.Name)
	l := p.deferred
	now := m.config.Now()
	l.sending = false
	l.failures++
	l.retry = now.Add(backoff(l.failures, 0))
	var partialErr *partialError
	if errors.As(err, &partialErr) {
		l.to = partialErr.later
	}
	if err == nil || len(l.to) == 0 || now.Sub(l.since) >= deferralTimeout {
		a.deferred = slices.DeleteFunc(a.deferred, func(other *deferredEmail) bool { return other == l })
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
		tx.Reconcile(source, entity(p.to.Name), receiverConditions(tx, p.to, nil))
		return nil
	})
	if err != nil && ctx.Err() == nil {
		m.config.Log.Warn("cannot record the delivery of a deferred email", "receiver", p.to.Name, "error", err)
	}
}
