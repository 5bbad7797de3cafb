package fault

import (
	"fmt"
	"math"
	"time"

	"roost/appliance/api"
)

// Contact is the information that the controller derives from a host's requests, in addition to its reports.
type Contact struct {
	Expires     time.Time      // expiry of its client certificate
	ClockOffset *time.Duration // how far its clock is ahead of the controller's; nil if unknown

	// Owner and Clone identify two machines that use this host's identity. Owner receives the orders. Both are empty
	// if there is no clone.
	Owner, Clone string
}

// contacts reports expiring certificates, cloned hosts and clock offsets. It skips hosts that have not reported to
// this controller.
func (f *collector) contacts() {
	for _, h := range f.facts.Hosts {
		c, known := f.facts.Contacts[h.ID]
		if !known {
			continue
		}
		f.conditions[Scope{fromCertificates, "host/" + h.ID}] = nil
		if h.Phase == api.InService {
			f.certificate(h, c.Expires)
		}
		if c.Clone != "" {
			f.add(fromCertificates, "host-cloned", "host/"+h.ID, placeholders{"HOST": h.Name}, fmt.Sprintf(
				"%s: two machines run as this host; one (%s) receives its orders, the other (%s) is refused",
				h.Name, c.Owner, c.Clone))
		}
		if c.ClockOffset != nil {
			f.conditions[Scope{fromClocks, "host/" + h.ID}] = nil
			f.clock(h, *c.ClockOffset)
		}
	}
}

func (f *collector) certificate(h *api.Host, expires time.Time) {
	entity := "host/" + h.ID
	fill := placeholders{"HOST": h.Name}
	day := expires.UTC().Format(time.DateOnly)
	if !f.facts.Time.Before(expires) {
		f.add(fromCertificates, "certificate-expired", entity, fill, h.Name+": its certificate expired on "+day).
			Since = expires
		return
	}
	f.measure(
		fromCertificates, "certificate-late", entity, fill, f.daysUntil(expires),
		h.Name+": its certificate expires on "+day+
			" and should have been renewed",
	)
}

func (f *collector) clock(h *api.Host, offset time.Duration) {
	seconds := offset.Seconds()
	direction := "ahead of"
	if seconds < 0 {
		direction = "behind"
	}
	f.measure(
		fromClocks, "clock-apart", "host/"+h.ID, placeholders{"HOST": h.Name}, math.Abs(seconds),
		fmt.Sprintf("%s: its clock is %.1f s %s the controller's", h.Name, math.Abs(seconds), direction),
	)
}
