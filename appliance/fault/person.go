package fault

import (
	"cmp"
	"context"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

const (
	fromPeople     = "people" // the source of alarms that operators raise
	mostFromPeople = 100      // on one host
)

// place returns the entity that a remark is about, and its name.
func place(tx *store.Tx, host string) (entity, name string, err error) {
	if host == "" {
		return "site/person", "the site", nil
	}
	h, err := store.FindHost(tx, host)
	if err != nil {
		return "", "", err
	}
	return "host/" + h.ID + "/person", h.Name, nil
}

// Raise raises an alarm for an operator, or changes it. It stands until somebody clears it.
func (m *Manager) Raise(ctx context.Context, by store.Actor, in *api.Remark) (out *api.Alarm, err error) {
	n := in.Notice(api.Raise)
	if err := n.Validate(); err != nil {
		return nil, err
	}
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		entity, about, err := place(tx, in.Host)
		if err != nil {
			return err
		}
		c := api.Condition{
			Kind: custom, Entity: entity + "/" + n.Name, Severity: n.Severity, Text: n.Text, OwnRemedy: n.Remedy,
			OwnTitle: cmp.Or(n.Title, "Operator reports a problem"),
		}
		all := append(raisedByPeople(tx, &c), c)
		if len(all) > mostFromPeople {
			return api.Conflict.Errorf("cannot raise alarm %s: people raised %d on %s already; clear some",
				n.Name, mostFromPeople, about)
		}
		tx.Settle(fromPeople, c.Root(), all)
		known := read(tx)
		for _, a := range known.alarms {
			if a.Kind == custom && a.Entity == c.Entity {
				out = known.show(a)
			}
		}
		if out == nil {
			problem := api.Conflict.Errorf("cannot raise alarm %s: the site has as many alarms as it can keep", n.Name)
			problem.Hint = "one that is critical may still have room"
			return problem
		}
		tx.Audit(by, "raise alarm", "alarm/"+out.ID, n.Name+" on "+about+": "+n.Text)
		return nil
	})
	return out, err
}

// raisedByPeople returns the alarms of people that stand beside c.
func raisedByPeople(tx *store.Tx, c *api.Condition) (others []api.Condition) {
	for _, a := range store.Alarms().Scan(tx) {
		if a.Source == fromPeople && a.Root() == c.Root() && a.Entity != c.Entity && a.State != api.Ended &&
			a.Quiet.IsZero() {
			others = append(others, a.Condition)
		}
	}
	return others
}

// Clear ends an alarm that an operator raised, or that tells of one past event.
func (m *Manager) Clear(ctx context.Context, by store.Actor, ref string) (out *api.Alarm, err error) {
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		a, err := Find(tx, ref)
		if err != nil {
			return err
		}
		past := kindOf(a.Kind).Manual && a.State == api.Standing
		if a.Source != fromPeople && !past {
			problem := api.Conflict.Errorf("cannot clear alarm %s on %s: it stands as long as its cause",
				a.Kind, a.Name)
			problem.Hint = "roost alarm acknowledge tells others that you are on it"
			if a.Kind == custom {
				problem.Hint = "the program that raised it clears it; so does roost alarm clear on that host"
			}
			return problem
		}
		if a.State == api.Standing {
			end(tx, store.Alarms().Get(tx, a.ID), &api.Mark{By: by.Name})
		} else {
			tx.Settle(fromPeople, a.Root(), raisedByPeople(tx, &a.Condition))
		}
		tx.Audit(by, "clear alarm", "alarm/"+a.ID, a.Name)
		out = a
		return nil
	})
	return out, err
}

// end ends an alarm without delay; mark is that of an operator, or nil. If its kind reports one past event, the source
// may report that for a while, which [store.Tx.Settle] ignores because Quiet is set.
func end(tx *store.Tx, a *api.Alarm, mark *api.Mark) {
	a.State, a.Cleared, a.Quiet, a.Unstable = api.Ended, tx.Now(), time.Time{}, false
	if kindOf(a.Kind).Manual {
		a.Quiet = tx.Now()
	}
	store.Alarms().Put(tx, a)
	tell(tx, a, cleared, mark)
}

// Note writes what an operator did or saw to the event log.
func (m *Manager) Note(ctx context.Context, by store.Actor, in *api.Remark) (out *api.Entry, err error) {
	n := in.Notice(api.Log)
	if err := n.Validate(); err != nil {
		return nil, err
	}
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		entity, about, err := place(tx, in.Host)
		if err != nil {
			return err
		}
		out = &api.Entry{
			Schema: 1, ID: tx.NextID(), Time: tx.Now(), Change: logged, Title: n.Title, By: by.Name,
			Condition: api.Condition{Kind: custom, Entity: entity, Severity: n.Severity, Text: n.Text},
		}
		Events().PutAs(tx, out.ID, out)
		tx.Audit(by, "log event", "event/"+out.ID, about)
		return nil
	})
	return out, err
}
