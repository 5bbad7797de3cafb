package fault

import (
	"fmt"
	"math"
	"time"

	"roost/appliance/api"
)

// Contact is what the requests of a host show beside what it reports.
type Contact struct {
	Expires time.Time      // end of the certificate that it uses
	Apart   *time.Duration // by which its clock is ahead of the controller's; nil: not known yet

	Owner, Clone string // two machines that run as this host, of which Owner receives the orders; empty: there is one
}

// contacts finds hosts whose certificates are not renewed, and those whose clocks are wrong. Of a host that has not
// reported to this controller it says nothing.
func (f *findings) contacts() {
	for _, h := range f.facts.Hosts {
		c, known := f.facts.Contacts[h.ID]
		if !known {
			continue
		}
		f.wrong[Scope{fromCertificates, "host/" + h.ID}] = nil
		if h.Phase == api.InService {
			f.certificate(h, c.Expires)
		}
		if c.Clone != "" { // the source of its certificate, so that a controller of an older release clears it too
			f.add(fromCertificates, "host-cloned", "host/"+h.ID, names{"HOST": h.Name}, fmt.Sprintf(
				"%s: two machines run as this host; one (%s) receives its orders, the other (%s) is refused",
				h.Name, c.Owner, c.Clone))
		}
		if c.Apart != nil {
			f.wrong[Scope{fromClocks, "host/" + h.ID}] = nil
			f.clock(h, *c.Apart)
		}
	}
}

func (f *findings) certificate(h *api.Host, expires time.Time) {
	entity, fill := "host/"+h.ID, names{"HOST": h.Name}
	day := expires.UTC().Format(time.DateOnly)
	if !f.facts.Time.Before(expires) {
		f.add(fromCertificates, "certificate-expired", entity, fill, h.Name+": its certificate ended on "+day).
			Since = expires
		return
	}
	f.measure(
		fromCertificates, "certificate-late", entity, fill, f.daysUntil(expires),
		h.Name+": its certificate ends on "+day+
			" and should have been renewed",
	)
}

func (f *findings) clock(h *api.Host, apart time.Duration) {
	seconds, direction := apart.Seconds(), "ahead of"
	if seconds < 0 {
		direction = "behind"
	}
	f.measure(
		fromClocks, "clock-apart", "host/"+h.ID, names{"HOST": h.Name}, math.Abs(seconds),
		fmt.Sprintf("%s: its clock is %.1f s %s the controller's", h.Name, math.Abs(seconds), direction),
	)
}
