package fault

import (
	"context"
	"slices"
	"sort"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

const (
	longestNote    = 500 // bytes
	longestShelved = 30 * 24 * time.Hour
)

// List is the alarms as people read them, with their names and causes. It lists those that stand, follow from no other
// and are not shelved; with All also the others, conditions that do not count yet, and what ended within the last day.
type List struct {
	All      bool
	State    api.State    // only those in this state; empty: see All
	Severity api.Severity // only those that are at least so severe
	Entity   string       // only those on it and below it: host/worker-0, ceph
}

// Page returns at most limit alarms (0: no limit) whose ids sort after after, and the id to continue from if there are
// more.
func (l List) Page(tx *store.Tx, after string, limit int) (items []*api.Alarm, next string) {
	all := read(tx)
	l.Entity = all.names.path(l.Entity)
	first := sort.Search(len(all.alarms), func(i int) bool { return all.alarms[i].ID > after })
	for _, a := range all.alarms[first:] {
		if !l.matches(a, all, tx.Now()) {
			continue
		}
		if limit > 0 && len(items) == limit {
			return items, items[limit-1].ID
		}
		items = append(items, all.show(a))
	}
	return items, ""
}

func (l List) matches(a *api.Alarm, all *reading, now time.Time) bool {
	switch {
	case l.State != "" && a.State != l.State, l.State == "" && !l.All && a.State != api.Standing:
		return false
	case a.Severity.Rank() < l.Severity.Rank():
		return false
	case l.Entity != "" && !isWithin(a.Entity, l.Entity):
		return false
	}
	return l.All || (a.Shelved == nil || !now.Before(a.Shelved.Until)) && all.causes.of(a) == ""
}

// isWithin reports whether a path is another one or below it.
func isWithin(path, other string) bool {
	rest, begins := strings.CutPrefix(path, other)
	return begins && (rest == "" || rest[0] == '/')
}

// reading is what it takes to show an alarm.
type reading struct {
	alarms []*api.Alarm // in the order of their ids, and shared
	names  rootNames
	causes causes
	hidden map[string][]string // the kinds that follow from each alarm, by its id; nil: not computed yet
}

func read(tx *store.Tx) *reading {
	alarms := store.Alarms().Scan(tx)
	return &reading{alarms: alarms, names: namesOf(tx), causes: causesAmong(alarms, store.Hosts().Scan(tx))}
}

// show returns an alarm with all that people read.
func (r *reading) show(a *api.Alarm) *api.Alarm {
	out := *a
	describe(&out, kindOf(a.Kind))
	out.Name, out.Cause = r.names.of(a.Entity), r.causes.of(a)
	if a.State == api.Standing && len(kindOf(a.Kind).Consequences) > 0 {
		out.Consequences = r.consequences(a.ID)
	}
	return &out
}

// consequences returns the sorted kinds of the alarms that follow from one, directly or not.
func (r *reading) consequences(id string) []string {
	if r.hidden != nil {
		return r.hidden[id]
	}
	r.hidden = map[string][]string{}
	causeOf := map[string]string{}
	for _, a := range r.alarms {
		causeOf[a.ID] = r.causes.of(a)
	}
	for _, a := range r.alarms {
		for cause := causeOf[a.ID]; cause != ""; cause = causeOf[cause] { // the catalogue has no cycles
			if at, listed := slices.BinarySearch(r.hidden[cause], a.Kind); !listed {
				r.hidden[cause] = slices.Insert(r.hidden[cause], at, a.Kind)
			}
		}
	}
	return r.hidden[id]
}

// Find returns the alarm that ref names: its id, a unique prefix of that, or the kind or custom name of the only active
// alarm that has it. HOST/ or site/ before it limits the search to the alarms there.
func Find(tx *store.Tx, ref string) (*api.Alarm, error) {
	all := read(tx)
	name, within := ref, ""
	if place, rest, limited := strings.Cut(ref, "/"); limited {
		if name, within = rest, place; place != "site" {
			h, err := store.FindHost(tx, place)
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
		// A custom alarm is pending for a moment, in which a script may already clear it.
		active := a.State == api.Standing || a.State == api.Pending && a.Kind == custom
		if active && (a.Kind == name || a.Label() == name) || len(name) >= 4 && strings.HasPrefix(a.ID, name) {
			found = append(found, a)
		}
	}
	switch len(found) {
	case 0:
		problem := api.NotFound.Errorf("cannot find alarm %q: no active alarm has this id, kind or name", ref)
		problem.Hint = "roost alarm list --all shows all"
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

// Acknowledge notes that somebody is on an alarm. That holds until it gets worse, or is raised again.
func (m *Manager) Acknowledge(ctx context.Context, by store.Actor, ref string, in *api.Mark) (*api.Alarm, error) {
	return m.mark(ctx, by, ref, acknowledged, in, func(a *api.Alarm, mark *api.Mark) error {
		mark.Until, a.Acknowledged = time.Time{}, mark
		return nil
	})
}

// Shelve takes an alarm out of sight until a time, or until it becomes critical. It still holds back updates.
func (m *Manager) Shelve(ctx context.Context, by store.Actor, ref string, in *api.Mark) (*api.Alarm, error) {
	return m.mark(ctx, by, ref, shelved, in, func(a *api.Alarm, mark *api.Mark) error {
		switch left := mark.Until.Sub(mark.Time); {
		case left <= 0 || left > longestShelved:
			return api.Invalid.Errorf("cannot shelve alarm %s: want a time within the next 30 days; the site's clock "+
				"is at %s", a.ID, mark.Time.UTC().Format(time.RFC3339))
		case a.Severity == api.Critical:
			problem := api.Conflict.Errorf("cannot shelve alarm %s: it is critical", a.ID)
			problem.Hint = "roost alarm acknowledge tells others that you are on it"
			return problem
		}
		mark.Until, a.Shelved = mark.Until.UTC(), mark
		return nil
	})
}

// Unshelve shows a shelved alarm again.
func (m *Manager) Unshelve(ctx context.Context, by store.Actor, ref string) (*api.Alarm, error) {
	return m.mark(ctx, by, ref, unshelved, &api.Mark{}, func(a *api.Alarm, _ *api.Mark) error {
		a.Shelved = nil
		return nil
	})
}

func (m *Manager) mark(
	ctx context.Context, by store.Actor, ref, change string, in *api.Mark, do func(*api.Alarm, *api.Mark) error,
) (out *api.Alarm, err error) {
	if len(in.Note) > longestNote {
		return nil, api.Invalid.Errorf("cannot keep a note of %d bytes: want at most %d", len(in.Note), longestNote)
	}
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		found, err := Find(tx, ref)
		if err != nil {
			return err
		}
		if found.State == api.Ended {
			return api.Conflict.Errorf("cannot change alarm %s: it has ended", found.ID)
		}
		a := store.Alarms().Get(tx, found.ID)
		mark := &api.Mark{By: by.Name, Time: tx.Now(), Until: in.Until, Note: in.Note}
		if err := do(a, mark); err != nil {
			return err
		}
		store.Alarms().Put(tx, a)
		tell(tx, a, change, mark)
		tx.Audit(by, strings.TrimSuffix(change, "d")+" alarm", "alarm/"+a.ID, a.Kind+" on "+found.Name)
		found.Acknowledged, found.Shelved, found.Revision = a.Acknowledged, a.Shelved, 0
		out = found
		return nil
	})
	return out, err
}
