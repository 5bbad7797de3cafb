package store

import (
	"reflect"
	"slices"
	"sort"
	"strings"

	"roost/appliance/api"
)

// alarmDigests is the result of one call of [DigestAlarms]. It is never modified.
type alarmDigests[D any] struct {
	alarms []*api.Alarm
	list   []*D
	ranges map[string]digestedRange[D] // by the prefix of the IDs
}

type digestedRange[D any] struct {
	alarms []*api.Alarm
	digest *D
}

// DigestAlarms divides the alarms into ranges whose IDs have the same prefix, and returns a digest of each, ordered by
// ID. All alarms of a root entity are in one range. A range that has not changed since the last call keeps its digest,
// so the cost follows the change and not the number of alarms.
//
// Digests are cached by their type, and shared like the objects of [Table.Scan]. digest must depend only on its
// arguments.
func DigestAlarms[D any](tx *Tx, digest func(prefix string, alarms []*api.Alarm) *D) []*D {
	alarms := Alarms().Scan(tx)
	cached, _ := tx.cache.digests.Load(reflect.TypeFor[D]())
	last, _ := cached.(alarmDigests[D])
	if len(alarms) > 0 && len(alarms) == len(last.alarms) && &alarms[0] == &last.alarms[0] {
		return last.list
	}
	next := alarmDigests[D]{alarms: alarms, ranges: make(map[string]digestedRange[D], len(last.ranges))}
	for len(alarms) > 0 {
		start := alarms[0].ID[:min(len(alarms[0].ID), rangeLength)]
		n := sort.Search(len(alarms), func(i int) bool { return !strings.HasPrefix(alarms[i].ID, start) })
		r := last.ranges[start]
		if !slices.Equal(r.alarms, alarms[:n]) {
			r.alarms = slices.Clone(alarms[:n]) // a part would keep this revision of the entire table in memory
			r.digest = digest(start, r.alarms)
		}
		next.ranges[start] = r
		next.list = append(next.list, r.digest)
		alarms = alarms[n:]
	}
	if !tx.hasWritten(Alarms().kind) {
		tx.cache.digests.Store(reflect.TypeFor[D](), next)
	}
	return next.list
}
