package hub

import (
	"slices"
	"unique"

	"roost/appliance/api"
)

// summary is the part of a report that queries of the entire fleet read. A report is spread over the heap, so reading
// 10,000 of them would miss the CPU's cache for every field. A summary is compact, and its values are interned.
type summary struct {
	alarms            []alarm
	running, fallback []releaseHandle // distinct
	complete          bool            // it has hosts, and the release of each is known
}

type releaseHandle = unique.Handle[api.ReleaseRef]

// alarmClass is what the fleet's status counts alarms by.
type alarmClass struct {
	kind, title string
	severity    api.Severity
}

// setReport replaces the report of a site, and its summary.
func (s *site) setReport(r *api.FleetReport) {
	if s.Report, s.summary = r, (summary{}); r == nil {
		return
	}
	s.alarms, s.complete = make([]alarm, len(r.Alarms)), len(r.Hosts) > 0
	for i := range r.Alarms {
		s.alarms[i] = alarmOf(&r.Alarms[i])
		s.alarms[i].site = s
	}
	for _, h := range r.Hosts {
		s.complete = s.complete && h.Running != nil
		s.running, s.fallback = addRelease(s.running, h.Running), addRelease(s.fallback, h.Fallback)
	}
}

func addRelease(list []releaseHandle, ref *api.ReleaseRef) []releaseHandle {
	if ref == nil || slices.Contains(list, unique.Make(*ref)) {
		return list
	}
	return append(list, unique.Make(*ref))
}

func alarmOf(a *api.FleetAlarm) alarm {
	class := unique.Make(alarmClass{a.Kind, a.Title, a.Severity})
	out := alarm{FleetAlarm: a, class: class, raised: a.Raised.UnixMicro()}
	copy(out.id[:], a.ID)
	return out
}
