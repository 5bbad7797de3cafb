package message

import (
	"context"
	"time"

	"roost/appliance/api"
	"roost/appliance/fault"
	"roost/appliance/store"
)

// receivers are who is told of alarms, with their secrets, by name; deliveries how far each was told.
func receivers() store.Table[api.Receiver] { return store.PerHost[api.Receiver]("receiver") }
func deliveries() store.Table[delivery]    { return store.PerHost[delivery]("delivery") }

const mostReceivers = 50

// source says in the list of alarms that a receiver does not accept messages.
const source = "messages"

const undelivered = "messages-undelivered" // the kind of that alarm

func entity(receiver string) string { return "receiver/" + receiver }

func notFound(name string) error {
	problem := api.NotFound.Errorf("cannot find receiver %q", name)
	problem.Hint = "roost receiver list shows all"
	return problem
}

// List returns all receivers, and what became of the last message to each.
func (m *Manager) List(ctx context.Context) (*api.List[api.Receiver], error) {
	out := &api.List[api.Receiver]{Items: []api.Receiver{}}
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		for _, r := range receivers().List(tx) {
			out.Items = append(out.Items, *m.public(tx, r))
		}
		out.Revision = tx.Revision()
		return nil
	})
	return out, err
}

// public returns a receiver as people may see it.
func (m *Manager) public(tx *store.Tx, r *api.Receiver) *api.Receiver {
	out := r.Public()
	if d := deliveries().Get(tx, r.Name); d != nil {
		out.Delivered = d.Delivered
		if d.Message != nil {
			out.Waits = earlier(d.Message.Time, tx.Now())
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if a := m.attempts[r.Name]; a != nil {
		out.Delivered, out.Problem = later(out.Delivered, a.accepted), a.problem
	}
	if out.Delivered.After(tx.Now()) { // the clock was set back
		out.Delivered = tx.Now()
	}
	if err := r.CheckHeartbeat(); err != nil && out.Problem == "" {
		out.Problem = err.Error()
	}
	return out
}

// Set adds a receiver, or changes one. A new one is told of the alarms that stand.
func (m *Manager) Set(
	ctx context.Context, by store.Actor, name string, want *api.Receiver,
) (out *api.Receiver, err error) {
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		have := receivers().Get(tx, name)
		r := *want
		r.Schema, r.Name, r.Added, r.By = 1, name, tx.Now(), by.Name
		r.Address, r.Delivered, r.Waits, r.Problem = "", time.Time{}, time.Time{}, ""
		if have != nil {
			r.Added, r.By = have.Added, have.By
			if r.URL == "" && r.Type == have.Type {
				r.URL = have.URL
				if r.Secret == "" { // nobody can have it used elsewhere
					r.Secret = have.Secret
				}
			}
		}
		if err := r.Validate(); err != nil {
			return api.Invalid.Wrap(err)
		}
		unchanged := have != nil && have.Heartbeat && have.Type == r.Type // as an earlier release stored it
		if err := r.CheckHeartbeat(); err != nil && !unchanged {
			return api.Invalid.Errorf("cannot add receiver %s: %v", name, err)
		}
		if have == nil && len(receivers().IDs(tx)) >= mostReceivers {
			return api.Conflict.Errorf("cannot add receiver %s: there are %d, which is the limit", name, mostReceivers)
		}
		receivers().PutAs(tx, name, &r)
		if have == nil || !follows(have) || deliveries().Get(tx, name) == nil {
			d := &delivery{Schema: 1, Summary: tx.Now(), Initial: true}
			if last := fault.Events().Last(tx); last != nil {
				d.Cursor = last.ID
			}
			deliveries().PutAs(tx, name, d)
		}
		action := "add receiver"
		if have != nil {
			action = "change receiver"
			tx.Settle(source, entity(name), complaint(tx, &r, nil)) // the next message shows whether it works now
		}
		tx.Audit(by, action, entity(name), r.Type+" at "+r.Public().Address)
		out = m.public(tx, &r)
		return nil
	})
	m.forget(name)
	return out, err
}

// Told returns the event up to which all receivers were told.
func (m *Manager) Told(tx *store.Tx) (event string) {
	if last := fault.Events().Last(tx); last != nil {
		event = last.ID
	}
	for _, r := range receivers().Scan(tx) {
		if d := deliveries().Get(tx, r.Name); d != nil && follows(r) {
			event = min(event, d.Cursor)
		}
	}
	return event
}

// follows reports whether a receiver is told of the event log. Others get only what is so now.
func follows(r *api.Receiver) bool { return r.Type != api.Heartbeat && r.Type != api.Alertmanager }

// getsHeartbeats reports whether a receiver notices when the site is silent.
func getsHeartbeats(r *api.Receiver) bool {
	return r.Type == api.Heartbeat || r.Heartbeat && r.CheckHeartbeat() == nil
}

// Remove ends messages to a receiver. It returns what is gone.
func (m *Manager) Remove(ctx context.Context, by store.Actor, name string) (out *api.Receiver, err error) {
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		r := receivers().Get(tx, name)
		if r == nil {
			return notFound(name)
		}
		out = m.public(tx, r)
		receivers().Delete(tx, name)
		deliveries().Delete(tx, name)
		tx.Settle(source, entity(name), nil)
		tx.Audit(by, "remove receiver", entity(name), "")
		return nil
	})
	m.forget(name)
	return out, err
}

// Test sends a message to a receiver now, and fails if it does not accept that.
func (m *Manager) Test(ctx context.Context, by store.Actor, name string) (out *api.Receiver, err error) {
	var r *api.Receiver
	message := &api.Notification{Change: test}
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		if r = receivers().Get(tx, name); r == nil {
			return notFound(name)
		}
		message.ID, message.Site, message.Time = tx.NextID(), siteName(tx), tx.Now().UTC()
		tx.Audit(by, "test receiver", entity(name), "")
		return nil
	})
	if err != nil {
		return nil, err
	}
	if err := m.send(ctx, r, message); err != nil {
		problem := api.Conflict.Errorf("cannot deliver a message to receiver %s at %s: %v",
			name, r.Public().Address, err)
		problem.Hint = "the controller that is active sends it; check its way there, and the receiver's URL"
		return nil, problem
	}
	m.note(name, "", nil)
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		tx.Settle(source, entity(name), complaint(tx, r, nil))
		out = m.public(tx, r)
		return nil
	})
	return out, err
}

// Status returns how many receivers there are that people read, and how many that notice when the site is silent.
func (m *Manager) Status(ctx context.Context) (out *api.ReceiverStatus, err error) {
	out = &api.ReceiverStatus{}
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		for _, r := range receivers().Scan(tx) {
			if r.Type != api.Heartbeat {
				out.Messages++
			}
			if getsHeartbeats(r) {
				out.Heartbeats++
			}
		}
		return nil
	})
	return out, err
}

func siteName(tx *store.Tx) string {
	if site := store.Sites().Get(tx, "site"); site != nil {
		return site.Name
	}
	return ""
}
