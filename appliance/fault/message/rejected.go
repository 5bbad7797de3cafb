package message

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/wneessen/go-mail"

	"roost/appliance/api"
	"roost/appliance/fault/catalogue"
	"roost/appliance/store"
)

// mostRejections is how often a receiver may reject a message before its content is taken for the reason.
const mostRejections = 3

// rejected reports whether a receiver may have refused a message for its content. Responses that concern the
// credentials, the URL or the receiver's load say nothing about the message.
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

// degraded is the error of a message that arrived without its texts, or in the place of an earlier one.
type degraded struct{ what string }

func (d *degraded) Error() string { return d.what }

// redact returns a message without the texts that hosts, programs and people wrote. It has an id of its own.
func redact(n *api.Notification) *api.Notification {
	bare := func(a api.AlarmNotice) api.AlarmNotice {
		kind, _ := catalogue.Get(a.Kind)
		a.Title, a.Text, a.Remedy, a.Next = kind.Title, "The receiver rejected the text", "", "roost alarm list --all"
		return a
	}
	out := *n
	out.ID, out.Others = n.ID+"-redacted", nil
	if n.Alarm != nil {
		out.Alarm = new(bare(*n.Alarm))
	}
	for _, a := range n.Others {
		out.Others = append(out.Others, bare(a))
	}
	return &out
}

// sendOrRedact sends a message, and its redacted form if this is the last of mostRejections rejections.
func (m *Manager) sendOrRedact(ctx context.Context, r *api.Receiver, n *api.Notification, rejections int) error {
	err := m.send(ctx, r, n)
	if !rejected(err) || rejections+1 < mostRejections {
		return err
	}
	if failure := m.send(ctx, r, redact(n)); !accepted(failure) {
		return failure
	}
	return &degraded{fmt.Sprintf("it rejected a message, and got it without the texts of its alarms: %v", err)}
}

// overtake sends the message that would follow one which is rejected in every form. If the receiver accepts that, the
// rejected one is dropped, and the result is true. Otherwise the receiver rejects everything, and nothing is lost.
func (m *Manager) overtake(ctx context.Context, p parcel, cause error) (bool, error) {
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
			next[0].message.ID, next[0].message.Site = tx.NextID(), siteName(tx)
		}
		return nil
	})
	if err != nil || len(next) == 0 || next[0].message == nil {
		return false, err
	}
	if !accepted(m.sendOrRedact(ctx, p.to, next[0].message, mostRejections)) {
		return false, nil
	}
	lost := &degraded{fmt.Sprintf("it rejected the message %q, which was dropped: %v", subject(p.message), cause)}
	m.note(p.to.Name, "", lost)
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		if pending(tx) == nil {
			return nil
		}
		d := next[0].next
		d.Message, d.Delivered = nil, tx.Now()
		deliveries().PutAs(tx, p.to.Name, &d)
		tx.Settle(source, entity(p.to.Name), complaint(tx, p.to, lost))
		tx.Audit(store.Actor{Name: "manager/" + source}, "drop notification", entity(p.to.Name), lost.what)
		return nil
	})
	return true, err
}
