package store

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"sort"
	"strings"
	"unique"

	"roost/appliance/api"
)

// Alarms holds the site's alarms, including those cleared within the last day. [Tx.Reconcile] creates them from
// conditions. The fault manager writes timed transitions and operator actions.
func Alarms() Table[api.Alarm] {
	return Table[api.Alarm]{kind: "alarm", identify: func(a *api.Alarm) string { return a.ID },
		stamp: func(a *api.Alarm, r int64) { a.Revision = r }, compact: internTexts}
}

// internTexts lets alarms share the texts that many have in common. Each collection of garbage visits every text.
func internTexts(a *api.Alarm) {
	for _, text := range []*string{
		&a.Kind, &a.Source, &a.Next, &a.Title, &a.Remedy, &a.Holds,
		(*string)(&a.Severity), (*string)(&a.Logged), (*string)(&a.State),
	} {
		*text = unique.Make(*text).Value()
	}
}

// alarmID returns the ID of an alarm. Alarms with the same root entity share an ID prefix, so one range read finds
// them.
func alarmID(c api.Condition) string { return c.AlarmID() }

const rangeLength = 4 // characters of that prefix

func alarmRange(root string) string {
	sum := sha256.Sum256([]byte(root))
	return hex.EncodeToString(sum[:rangeLength/2])
}

// AlarmsOn returns the alarms of a root entity, such as host/ID, and of the entities below it, ordered by ID. They are
// shared, as in [Table.Scan]. Its cost does not depend on the number of other alarms.
func AlarmsOn(tx *Tx, root string) []*api.Alarm {
	alarms := Alarms().startingWith(tx, alarmRange(root))
	slices.SortFunc(alarms, func(a, b *api.Alarm) int { return strings.Compare(a.ID, b.ID) })
	return slices.DeleteFunc(alarms, func(a *api.Alarm) bool { return a.Root() != root })
}

// Reconcile takes the complete set of conditions that source reports for root, such as host/ID, and the entities below
// it. It raises new alarms, updates changed ones, and withdraws those that source no longer reports. Alarms of other
// sources and roots are not affected. It reports whether there is anything to write, and never fails the enclosing
// transaction: malformed conditions are corrected, and excess ones are summarized.
//
// If several sources report an alarm, the first one owns it. Ownership passes to the next source when the owner
// withdraws the condition or goes offline.
//
// Changes that do not fit into one transaction are left for the next call.
func (tx *Tx) Reconcile(source, root string, conditions []api.Condition) (changed bool) {
	reported := make(map[string]api.Condition, len(conditions))
	for _, c := range conditions {
		c = sanitize(c, root)
		id := alarmID(c)
		if have, duplicate := reported[id]; !duplicate || c.Severity.Rank() > have.Severity.Rank() {
			reported[id] = c
		}
	}
	known := make(map[string]*api.Alarm, len(reported)) // alarms that source reports, or has reported
	for _, a := range Alarms().startingWith(tx, alarmRange(root)) {
		_, present := reported[a.ID]
		if (present || a.Kind == mergedKind || reportedBy(a, source)) && a.Root() == root {
			known[a.ID] = a
		}
	}
	reported = merge(reported, known, root, len(Alarms().committed(tx)))
	ids := slices.Collect(maps.Keys(reported))
	for id, a := range known {
		if _, present := reported[id]; !present && reportedBy(a, source) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	offline := tx.offlineSources(source)
	used := tx.weight()
	for _, id := range ids {
		before := known[id]
		condition, present := reported[id]
		after := before
		switch {
		case present && (before == nil || before.Source == source || !isPresent(before) || offline(before.Source)):
			after = raise(before, condition, source, tx.now)
		case present:
			after = addSource(before, source)
		case before.Source == source || offline(before.Source):
			after = withdraw(before, source, offline, tx.now)
		default:
			after = removeSource(before, source)
		}
		switch {
		case after == before:
			continue
		case after == nil:
			Alarms().Delete(tx, id)
		default:
			after.ID = id
			Alarms().Put(tx, after)
		}
		changed = true
		used += operationWeight + len(tx.writes[Alarms().key(id)])
		if used > maxWeight {
			break
		}
	}
	return changed
}

// Limits on the size of one transaction's alarm changes. etcd rejects more than 1.5 MiB or 4096 operations. Each
// operation counts as operationWeight plus the bytes that it writes.
const (
	maxWeight       = 1 << 20
	operationWeight = maxWeight / 4000
)

func (tx *Tx) weight() int {
	operations, bytes := tx.size()
	return operations*operationWeight + bytes
}

// offlineSources returns a function that reports whether a source other than the given one is on an offline host.
func (tx *Tx) offlineSources(source string) func(source string) bool {
	hostOf := func(source string) string {
		host, _ := strings.CutPrefix(source, "host/")
		host, _, _ = strings.Cut(host, "/")
		return host
	}
	known := map[string]bool{hostOf(source): false}
	return func(source string) bool {
		if !strings.HasPrefix(source, "host/") {
			return false
		}
		host := hostOf(source)
		offline, cached := known[host]
		if !cached {
			h := Hosts().Peek(tx, host)
			offline = h == nil || h.Availability == api.Offline
			known[host] = offline
		}
		return offline
	}
}

// startingWith returns the objects whose IDs have the prefix start, in any order. They are shared, as in [Table.Scan].
func (t Table[T]) startingWith(tx *Tx, start string) (items []*T) {
	all := t.committed(tx)
	table := t.key("")
	first, _ := slices.BinarySearchFunc(all, start, func(item *T, id string) int {
		return strings.Compare(t.identify(item), id)
	})
	all = all[first:]
	all = all[:sort.Search(len(all), func(i int) bool { return !strings.HasPrefix(t.identify(all[i]), start) })]
	if !tx.hasWritten(t.kind) {
		return slices.Clone(all)
	}
	items = make([]*T, 0, len(all))
	for _, item := range all {
		id := t.identify(item)
		if _, written := tx.writes[table+id]; !written {
			items = append(items, item)
		}
	}
	for key, value := range tx.writes {
		if id, ok := strings.CutPrefix(key, table); ok && value != nil && strings.HasPrefix(id, start) {
			if item := t.decode(tx, id, value, 0); item != nil {
				items = append(items, item)
			}
		}
	}
	return items
}
