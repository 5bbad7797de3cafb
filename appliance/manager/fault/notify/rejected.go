package notify

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/wneessen/go-mail"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/store"
)

// maxRejections is the number of rejections after which a notification's content is assumed to be the cause.
const maxRejections = 3

// rejected reports whether a receiver may have refused a notification because of its content. Responses about
// credentials, the URL or the receiver's load do not count.
func rejected(err error) bool {
	var web *statusError
	if errors.As(err, &web) {
		unrelated := []int{
			http.StatusUnauthorized, http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusProxyAuthRequired,
			http.StatusRequestTimeout, http.StatusGone, http.StatusTooManyRequests,
		}
		return web.code == http.StatusInternalServerError || web.code/100 == 4 && !slices.Contains(unrelated, web.code)
	}
	var relay *mail.SendError
	return errors.As(err, &relay) && relay.ErrorCode()/100 == 5 &&
		(relay.Reason == mail.ErrSMTPData || relay.Reason == mail.ErrSMTPDataClose)
}

// degradedError reports a notification that was delivered without its texts, or in place of an earlier one.
type degradedError struct{ reason string }

func (d *degradedError) Error() string { return d.reason }

// redact returns a copy of a notification, with its own ID, that omits the texts from hosts, programs and operators.
func redact(n *api.Notification) *api.Notification {
	bare := func(a api.AlarmNotice) api.AlarmNotice {
		kind, _ := catalogue.Get(a.Kind)
		a.Title = kind.Title
		a.Text = "The receiver rejected the text"
		a.Remedy = ""
		a.Next = "roost alarm list --all"
		return a
	}
	out := *n
	out.ID = n.ID + "-redacted"
	out.Others = nil
	if n.Alarm != nil {
		out.Alarm = new(bare(*n.Alarm))
	}
	for _, a := range n.Others {
		out.Others = append(out.Others, bare(a))
	}
	return &out
}

// sendOrRedact sends a notification. After maxRejections rejections it sends the redacted form instead.
func (m *Manager) sendOrRedact(ctx context.Context, r *api.Receiver, n *api.Notification, rejections int) error {
	err := m.send(ctx, r, n)
	if !rejected(err) || rejections+1 < maxRejections {
		return err
	}
	if failure := m.send(ctx, r, redact(n)); !accepted(failure) {
		return failure
	}
	return &degradedError{fmt.Sprintf("it rejected a notification, which was then delivered without the texts of its alarms: %v", err)}
}

// overtake sends the notification that follows one that is rejected in every form. If the receiver accepts it,
// overtake drops the rejected one and returns true. Otherwise the receiver is rejecting everything, and nothing is
// dropped.
func (m *Manager) overtake(ctx context.Context, p outgoing, cause error) (bool, error) {
	var next []decision
	pending := func(tx *store.Tx) *delivery {
		if d := deliveries().Get(tx, p.to.Name); d != nil && d.Message != nil && d.Message.ID == p.message.ID {
			return d
		}
		return nil
	}
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		m.mu.Lock()
		defer m.mu.Unlock()
		if d := pending(tx); d != nil {
			next = m.decide(tx, []decision{{to: p.to, next: *d}})
		}
		if len(next) > 0 && next[0].message != nil {
			next[0].message.ID = tx.NextID()
			next[0].message.Site = siteName(tx)
		}
		return nil
	})
	if err != nil || len(next) == 0 || next[0].message == nil {
		return false, err
	}
	if !accepted(m.sendOrRedact(ctx, p.to, next[0].message, maxRejections)) {
		return false, nil
	}
	lost := &degradedError{
		fmt.Sprintf("it rejected the notification %q, which was dropped: %v", subject(p.message), cause),
	}
	m.record(p.to.Name, "", lost)
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		if pending(tx) == nil {
			return nil
		}
		d := next[0].next
		d.Message = nil
		d.Delivered = tx.Now()
		deliveries().PutAs(tx, p.to.Name, &d)
		tx.Reconcile(source, entity(p.to.Name), receiverConditions(tx, p.to, lost))
		tx.Audit(store.Actor{Name: "manager/" + source}, "drop notification", entity(p.to.Name), lost.reason)
		return nil
	})
	return true, err
}
