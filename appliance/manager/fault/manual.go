package fault

import (
	"cmp"
	"context"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

const (
	fromOperators     = "people" // source of the alarms that operators raise
	maxOperatorAlarms = 100      // per host, and for all VMs, all networks or all pods
	maxEntity         = 250      // bytes; the store truncates a longer path
)

// remarkEntity returns the entity and the display name for an operator's remark about a host, a VM, a network or a
// pod, or else about the site. The path element "person" is stored and cannot change.
func remarkEntity(tx *store.Tx, in *api.ManualReport) (entity, name string, err error) {
	switch {
	case in.Entity != "" && in.Host != "":
		return "", "", api.Invalid.Errorf("cannot use both a host and an entity: omit one of them")
	case len(in.Entity+"/person/"+in.Name) > maxEntity:
		return "", "", api.Invalid.Errorf("cannot use entity %q: with the alarm's name, want at most %d characters",
			api.Sanitize(in.Entity, 60), maxEntity-len("/person/"))
	case in.Entity != "":
		return in.Entity + "/person", in.Entity, api.ValidateEntity(in.Entity)
	case in.Host == "":
		return "site/person", "the site", nil
	}
	h, err := store.FindHost(tx, in.Host)
	if err != nil {
		return "", "", err
	}
	return "host/" + h.ID + "/person", h.Name, nil
}

// Raise raises or updates an operator's alarm. It stays active until an operator clears it.
func (m *Manager) Raise(ctx context.Context, by store.Actor, in *api.ManualReport) (out *api.Alarm, err error) {
	n := in.Notice(api.Raise)
	if err := n.Validate(); err != nil {
		return nil, err
	}
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		entity, about, err := remarkEntity(tx, in)
		if err != nil {
			return err
		}
		c := api.Condition{
			Kind: custom, Entity: entity + "/" + n.Name, Severity: n.Severity, Text: n.Text, CustomRemedy: n.Remedy,
			CustomTitle: cmp.Or(n.Title, "Operator reports a problem"),
		}
		all := append(operatorAlarms(tx, &c), c)
		if len(all) > maxOperatorAlarms {
			if in.Entity != "" {
				about = c.Root()
			}
			return api.Conflict.Errorf("cannot raise alarm %s: operators already raised %d on %s; clear some first",
				n.Name, maxOperatorAlarms, about)
		}
		tx.Reconcile(fromOperators, c.Root(), all)
		known := read(tx)
		for _, a := range known.alarms {
			if a.Kind == custom && a.Entity == c.Entity {
				out = known.show(a)
			}
		}
		if out == nil {
			problem := api.Conflict.Errorf("cannot raise alarm %s: the site has reached its alarm limit", n.Name)
			problem.Hint = "a critical alarm may still be accepted"
			return problem
		}
		tx.Audit(by, "raise alarm", "alarm/"+out.ID, n.Name+" on "+about+": "+n.Text)
		return nil
	})
	return out, err
}

// operatorAlarms returns the other current operator alarms with the same root as c.
func operatorAlarms(tx *store.Tx, c *api.Condition) (others []api.Condition) {
	for _, a := range store.Alarms().Scan(tx) {
		if a.Source == fromOperators && a.Root() == c.Root() && a.Entity != c.Entity && a.State != api.Cleared &&
			a.QuietSince.IsZero() {
			others = append(others, a.Condition)
		}
	}
	return others
}

// Clear clears an alarm that an operator raised, or one that reports a past event.
func (m *Manager) Clear(ctx context.Context, by store.Actor, ref string) (out *api.Alarm, err error) {
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		a, err := Find(tx, ref)
		if err != nil {
			return err
		}
		past := kindOf(a.Kind).Manual && a.State == api.Active
		if a.Source != fromOperators && !past {
			problem := api.Conflict.Errorf("cannot clear alarm %s on %s: it stays active until its cause is fixed",
				a.Kind, a.Name)
			problem.Hint = "use roost alarm acknowledge to show that you are working on it"
			if a.Kind == custom {
				problem.Hint = "the program that raised it must clear it, or run roost alarm clear on that host"
			}
			return problem
		}
		if a.State == api.Active {
			clearNow(tx, store.Alarms().Get(tx, a.ID), &api.Annotation{By: by.Name})
		} else {
			tx.Reconcile(fromOperators, a.Root(), operatorAlarms(tx, &a.Condition))
		}
		tx.Audit(by, "clear alarm", "alarm/"+a.ID, a.Name)
		out = a
		return nil
	})
	return out, err
}

// clearNow clears an alarm without delay. mark is the operator's mark, or nil. If the kind reports a past event, the
// source may keep reporting it for a while; [store.Tx.Reconcile] ignores that because QuietSince is set.
func clearNow(tx *store.Tx, a *api.Alarm, mark *api.Annotation) {
	a.State = api.Cleared
	a.Cleared = tx.Now()
	a.QuietSince = time.Time{}
	a.Unstable = false
	if kindOf(a.Kind).Manual {
		a.QuietSince = tx.Now()
	}
	store.Alarms().Put(tx, a)
	logChange(tx, a, cleared, mark)
}

// Note writes an operator's note to the event log.
func (m *Manager) Note(ctx context.Context, by store.Actor, in *api.ManualReport) (out *api.Entry, err error) {
	n := in.Notice(api.Log)
	if err := n.Validate(); err != nil {
		return nil, err
	}
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		entity, about, err := remarkEntity(tx, in)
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
