package host

import (
	"time"

	"roost/appliance/api"
)

const bootsKept = 3

// unplanned returns the last restarts of a host that nobody asked for, with the one that its report shows. On a locked
// host somebody is at work.
func unplanned(h *api.Host, r *api.Report, now time.Time) []time.Time {
	known := h.Phase == api.InService && h.BootID != "" && r.BootID != "" && r.BootID != h.BootID
	if !known || h.Restart != nil || h.Administrative == api.Locked || changes(&h.Software) || changes(&r.Software) {
		return h.Boots
	}
	boots := append([]time.Time{}, h.Boots...)
	boots = append(boots, now.UTC())
	return boots[max(0, len(boots)-bootsKept):]
}

// changes reports whether a host restarts into another release, or has just done so.
func changes(s *api.Software) bool {
	return s.Trial || s.Switching()
}
