package fault

import (
	"context"
	"iter"
	"slices"
	"sort"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/store"
)

// List is a query for alarms in display form, with names and causes. By default it selects active alarms that are
// neither suppressed nor shelved. All adds those, pending alarms, and alarms that cleared within the last day.
type List struct {
	All      bool
	State    api.State      // only alarms in this state; if empty, see All
	Severity api.Severity   // minimum severity
	Entity   string         // only alarms on or below this entity, such as host/worker-0 or ceph
	Prefix   string         // only alarms whose ID begins with it
	Holds    catalogue.Hold // only alarms that block exactly this scope
}

// Page returns up to limit alarms (0 means no limit) with IDs above after, and the ID to continue from if there are
// more.
func (l List) Page(tx *store.Tx, after string, limit int) (items []*api.Alarm, next string) {
	all := read(tx)
	for a := range l.among(tx, all, after) {
		if limit > 0 && len(items) == limit {
			return items, l.Cursor(items[limit-1])
		}
		items = append(items, all.show(a))
	}
	return items, ""
}

// Cursor returns the value with which the list continues after an alarm.
func (List) Cursor(last *api.Alarm) string { return last.ID }

// Stored returns all selected alarms as they are stored, which is much cheaper than [List.Page]. They are shared and
// must not be modified.
func (l List) Stored(tx *store.Tx) []*api.Alarm { return slices.Collect(l.among(tx, read(tx), "")) }

// among yields the selected alarms with IDs above after.
func (l List) among(tx *store.Tx, all *snapshot, after string) iter.Seq[*api.Alarm] {
	l.Entity = all.names.path(l.Entity)
	alarms := all.alarms
	if strings.Contains(l.Entity, "/") { // it has a single root
		alarms = store.AlarmsOn(tx, (&api.Condition{Entity: l.Entity}).Root())
	}
	first := sort.Search(len(alarms), func(i int) bool { return alarms[i].ID > after })
	return func(yield func(*api.Alarm) bool) {
		for _, a := range alarms[first:] {
			if l.matches(a, all, tx.Now()) && !yield(a) {
				return
			}
		}
	}
}

func (l List) matches(a *api.Alarm, all *snapshot, now time.Time) bool {
	switch {
	case l.State != "" && a.State != l.State, l.State == "" && !l.All && a.State != api.Active:
		return false
	case a.Severity.Rank() < l.Severity.Rank(), !strings.HasPrefix(a.ID, l.Prefix):
		return false
	case l.Entity != "" && !isWithin(a.Entity, l.Entity):
		return false
	case l.Holds != "" && kindOf(a.Kind).HoldsAt(catalogue.Severity(a.Severity)) != l.Holds:
		return false
	}
	return l.All || !a.Shelved.Hides(now) && all.causeOf(a) == ""
}

// isWithin reports whether path equals other or is below it.
func isWithin(path, other string) bool {
	rest, begins := strings.CutPrefix(path, other)
	return begins && (rest == "" || rest[0] == '/')
}

// Find returns the alarm that ref identifies: an ID, a unique ID prefix, or the kind or custom name of a single active
// alarm. A HOST/ or site/ prefix, or the entity of a VM, network or pod, limits the search.
func Find(tx *store.Tx, ref string) (*api.Alarm, error) {
	all := read(tx)
	name := ref
	within := ""
	if entity, rest := api.CutEntity(ref); rest != "" {
		name = rest
		within = entity
	} else if prefix, rest, limited := strings.Cut(ref, "/"); limited {
		name = rest
		within = prefix
		if prefix != "site" {
			h, err := store.FindHost(tx, prefix)
			if err != nil {
				return nil, err
			}
			within = "host/" + h.ID
		}
	}
	var found []*api.Alarm
	for _, a := range all.alarms {
		if within != "" && !isWithin(a.Entity, within) {
			continue
		}
		if a.ID == name {
			return all.show(a), nil
		}
		// A custom alarm is briefly pending, and a script may clear it during that time.
		active := a.State == api.Active || a.State == api.Pending && a.Kind == custom
		if active && (a.Kind == name || a.Label() == name) || len(name) >= 4 && strings.HasPrefix(a.ID, name) {
			found = append(found, a)
		}
	}
	switch len(found) {
	case 0:
		problem := api.NotFound.Errorf("cannot find alarm %q: no active alarm has this id, kind or name", ref)
		problem.Hint = "run roost alarm list --all to see all alarms"
		return nil, problem
	case 1:
		return all.show(found[0]), nil
	}
	var ids []string
	for _, a := range found[:min(len(found), 5)] {
		ids = append(ids, a.ID+" on "+all.names.of(a.Entity))
	}
	return nil, api.Conflict.Errorf("cannot choose one of %d alarms %q; use HOST/%s or its id: %s",
		len(found), ref, name, strings.Join(ids, ", "))
}

// Acknowledge records that an operator is working on an alarm. The mark is removed when the alarm escalates or is
// raised again.
func (m *Manager) Acknowledge(ctx context.Context, by store.Actor, ref string, in *api.Annotation) (*api.Alarm, error) {
	return m.mark(ctx, by, ref, acknowledged, in, func(a *api.Alarm, mark *api.Annotation) error {
		a.Acknowledged = mark
		mark.Until = time.Time{}
		return nil
	})
}

// Shelve hides an alarm until a given time, or until it becomes critical. A shelved alarm still blocks updates.
func (m *Manager) Shelve(ctx context.Context, by store.Actor, ref string, in *api.Annotation) (*api.Alarm, error) {
	return m.mark(ctx, by, ref, shelved, in, func(a *api.Alarm, mark *api.Annotation) error {
		if err := mark.CheckShelving(a.ID, a.Severity); err != nil {
			return err
		}
		a.Shelved = mark
		mark.Until = mark.Until.UTC()
		return nil
	})
}

// Unshelve shows a shelved alarm again.
func (m *Manager) Unshelve(ctx context.Context, by store.Actor, ref string) (*api.Alarm, error) {
	return m.mark(ctx, by, ref, unshelved, &api.Annotation{}, func(a *api.Alarm, _ *api.Annotation) error {
		a.Shelved = nil
		return nil
	})
}

func (m *Manager) mark(
	ctx context.Context, by store.Actor, ref, change string, in *api.Annotation,
	do func(*api.Alarm, *api.Annotation) error,
) (out *api.Alarm, err error) {
	if err := in.CheckNote(); err != nil {
		return nil, err
	}
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		found, err := Find(tx, ref)
		if err != nil {
			return err
		}
		if found.State == api.Cleared {
			return api.Conflict.Errorf("cannot change alarm %s: it has cleared", found.ID)
		}
		a := store.Alarms().Get(tx, found.ID)
		if change == unshelved && a.Shelved == nil { // receivers must not be notified
			out = found
			return nil
		}
		mark := &api.Annotation{By: by.Name, Time: tx.Now(), Until: in.Until, Note: in.Note}
		if err := do(a, mark); err != nil {
			return err
		}
		store.Alarms().Put(tx, a)
		logChange(tx, a, change, mark)
		tx.Audit(by, strings.TrimSuffix(change, "d")+" alarm", "alarm/"+a.ID, a.Kind+" on "+found.Name)
		found.Acknowledged = a.Acknowledged
		found.Shelved = a.Shelved
		found.Revision = 0
		out = found
		return nil
	})
	return out, err
}
