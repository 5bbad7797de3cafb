package host

import (
	"time"

	"roost/appliance/api"
)

const bootsKept = 3

// unplannedBoots returns the times of a host's last unrequested restarts, including one that the report reveals.
// Restarts of a locked host are maintenance and do not count.
func unplannedBoots(h *api.Host, r *api.Report, now time.Time) []time.Time {
	rebooted := h.Phase == api.InService && h.BootID != "" && r.BootID != "" && r.BootID != h.BootID
	planned := h.Restart != nil || h.Administrative == api.Locked || inUpdate(&h.Software) || inUpdate(&r.Software)
	if !rebooted || planned {
		return h.Boots
	}
	boots := append([]time.Time{}, h.Boots...)
	boots = append(boots, now.UTC())
	return boots[max(0, len(boots)-bootsKept):]
}

// inUpdate reports whether a host is restarting into another release, or has just done so.
func inUpdate(s *api.Software) bool {
	return s.Trial || s.Switching()
}
