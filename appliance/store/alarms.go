package store

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strings"

	"roost/appliance/api"
)

// Alarms are what is wrong on the site, and what was within the last day. Conditions get there by [Tx.Settle]; the
// fault manager writes what follows from time, and what people do about an alarm.
func Alarms() Table[api.Alarm] {
	return Table[api.Alarm]{kind: "alarm", identify: func(a *api.Alarm) string { return a.ID },
		stamp: func(a *api.Alarm, r int64) { a.Revision = r }}
}

// alarmID returns the id of an alarm. It begins alike for all that has one root, so that these are read together.
func alarmID(c api.Condition) string { return c.AlarmID() }

func alarmRange(root string) string {
	sum := sha256.Sum256([]byte(root))
	return hex.EncodeToString(sum[:2])
}

// Settle takes all that source finds wrong now on root, such as host/ID, and below it. What is new is raised, what
// changed is changed, and what source does not say any more is gone. Alarms of other sources and roots stay as they
// are. It reports whether there is anything to write, and never fails the change that it is part of: what is malformed
// is corrected, and what is too much is counted.
//
// An alarm that several sources say is that of the first, until it says it no more or is silent. Then the next one has
// it.
//
// What one transaction cannot hold is left for the next call, which finds it changed.
func (tx *Tx) Settle(source, root string, wrong []api.Condition) (changed bool) {
	known := map[string]*api.Alarm{} // on root, of every source
	for _, a := range Alarms().startingWith(tx, alarmRange(root)) {
		if a.Root() == root {
			known[a.ID] = a
		}
	}
	said := make(map[string]api.Condition, len(wrong))
	for _, c := range wrong {
		c = correct(c, root)
		id := alarmID(c)
		if have, twice := said[id]; !twice || c.Severity.Rank() > have.Severity.Rank() {
			said[id] = c
		}
	}
	said = merge(said, known, root, len(Alarms().committed(tx)))
	ids := slices.Collect(maps.Keys(said))
	for id, a := range known {
		if _, is := said[id]; !is && says(a, source) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	silent, used := tx.silence(source), tx.weight()
	for _, id := range ids {
		before := known[id]
		condition, is := said[id]
		after := before
		switch {
		case is && (before == nil || before.Source == source || !isThere(before) || silent(before.Source)):
			after = raise(before, condition, source, tx.now)
		case is:
			after = with(before, source)
		case before.Source == source || silent(before.Source):
			after = leave(before, source, silent, tx.now)
		default:
			after = without(before, source)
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
		if used += leastWeight + len(tx.writes[Alarms().key(id)]); used > mostWeight {
			break
		}
	}
	return changed
}

// What the alarms of one transaction weigh at most. The engine refuses 1.5 MiB and 4096 operations; an operation weighs
// leastWeight more than what it writes.
const (
	mostWeight  = 1 << 20
	leastWeight = mostWeight / 4000
)

func (tx *Tx) weight() int {
	operations, bytes := tx.size()
	return operations*leastWeight + bytes
}

// silence returns a function that tells whether another source than the given one says nothing now, because its host is
// away.
func (tx *Tx) silence(source string) func(source string) bool {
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
		away, asked := known[host]
		if !asked {
			h := Hosts().Get(tx, host)
			away = h == nil || h.Availability == api.Offline
			known[host] = away
		}
		return away
	}
}

// startingWith returns the objects whose ids begin with start, in any order. They are shared like those of Scan.
func (t Table[T]) startingWith(tx *Tx, start string) (items []*T) {
	all := t.committed(tx)
	first, _ := t.search(all, start)
	for _, item := range all[first:] {
		id := t.identify(item)
		if !strings.HasPrefix(id, start) {
			break
		}
		if _, written := tx.writes[t.key(id)]; !written {
			items = append(items, item)
		}
	}
	for key, value := range tx.writes {
		if id, ok := strings.CutPrefix(key, t.key("")); ok && value != nil && strings.HasPrefix(id, start) {
			if item := t.decode(tx, id, value, 0); item != nil {
				items = append(items, item)
			}
		}
	}
	return items
}
