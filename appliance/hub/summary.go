package hub

import (
	"slices"
	"unique"

	"roost/appliance/api"
	"roost/appliance/hub/alarm"
)

// summary is the part of a report that queries of the entire fleet read. A report is spread over the heap, so reading
// 10,000 of them would miss the CPU's cache for every field. A summary is compact, and its values are interned.
type summary struct {
	alarms            []alarm.Alarm
	running, fallback []releaseHandle // distinct
	complete          bool            // the site has hosts, and the release of each is known
}

type releaseHandle = unique.Handle[api.ReleaseRef]

// setReport replaces the report of a site, and its summary.
func (s *site) setReport(r *api.FleetReport) {
	s.Report = r
	s.summary = (summary{})
	if r == nil {
		return
	}
	s.alarms = alarm.Reported(s.subject, r.Alarms)
	s.complete = len(r.Hosts) > 0
	for _, h := range r.Hosts {
		s.complete = s.complete && h.Running != nil
		s.running = addRelease(s.running, h.Running)
		s.fallback = addRelease(s.fallback, h.Fallback)
	}
}

func addRelease(list []releaseHandle, ref *api.ReleaseRef) []releaseHandle {
	if ref == nil || slices.Contains(list, unique.Make(*ref)) {
		return list
	}
	return append(list, unique.Make(*ref))
}
