package fault

import (
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
)

// snapshot is the data needed to display alarms.
type snapshot struct {
	alarms []*api.Alarm // sorted by ID; shared with the store's cache
	ranges []*digest
	names  rootNames
	causes causes

	explained map[string]string   // causes of the stored alarms that have one, by alarm ID
	hidden    map[string][]string // sorted kinds that each alarm causes, directly or indirectly, by alarm ID
}

func read(tx *store.Tx) *snapshot {
	ranges := digests(tx)
	r := &snapshot{
		alarms: store.Alarms().Scan(tx), ranges: ranges, names: namesOf(tx),
		causes:    causesIn(ranges, store.Placement(tx), store.Hosts().Scan(tx)),
		explained: map[string]string{}, hidden: map[string][]string{},
	}
	var effects []*api.Alarm
	for _, d := range ranges {
		if !r.causes.mayExplain(d) {
			continue
		}
		for _, a := range d.alarms {
			if cause := r.causes.of(a); cause != "" {
				r.explained[a.ID] = cause
				effects = append(effects, a)
			}
		}
	}
	for _, a := range effects {
		for cause := r.explained[a.ID]; cause != ""; cause = r.explained[cause] { // the catalogue has no cycles
			if at, listed := slices.BinarySearch(r.hidden[cause], a.Kind); !listed {
				r.hidden[cause] = slices.Insert(r.hidden[cause], at, a.Kind)
			}
		}
	}
	return r
}

// causeOf returns the ID of the alarm that causes another, or "".
func (r *snapshot) causeOf(a *api.Alarm) string {
	if a.Stored != nil && !*a.Stored {
		return r.causes.of(a)
	}
	return r.explained[a.ID]
}

// show returns a copy of an alarm with its display fields set.
func (r *snapshot) show(a *api.Alarm) *api.Alarm {
	out := *a
	r.complete(&out)
	return &out
}

// complete sets the display fields of an alarm.
func (r *snapshot) complete(a *api.Alarm) {
	kind := kindOf(a.Kind)
	describe(a, kind)
	a.Name = r.names.of(a.Entity)
	a.Cause = r.causeOf(a)
	if a.State == api.Active && len(kind.Consequences) > 0 {
		a.Consequences = r.hidden[a.ID]
	}
}
