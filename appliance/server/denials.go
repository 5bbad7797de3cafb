package server

import (
	"sync"
	"time"

	"roost/appliance/api"
)

// Limits on the record of denied requests.
const (
	denialWindow       = 10 * time.Minute
	maxDenials         = 20   // per address
	maxDeniedAddresses = 1000 // an attacker can have many
)

// denials records the times of denied requests by source address.
type denials struct {
	mu sync.Mutex // guards by
	by map[string][]time.Time
}

func (d *denials) add(address string, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	times, known := d.by[address]
	if !known && len(d.by) >= maxDeniedAddresses {
		d.trim(now)
		if len(d.by) >= maxDeniedAddresses {
			return
		}
	}
	if d.by == nil {
		d.by = map[string][]time.Time{}
	}
	d.by[address] = append(times[max(0, len(times)-maxDenials+1):], now)
}

// recordDenial records a denied request, unless it came from a valid operator whose role is too low.
func (s *Server) recordDenial(c *call, err error) {
	if api.Denied.In(err) && c.role() == "" {
		s.denials.add(c.by.Source, s.config.Now())
	}
}

// trim drops entries older than denialWindow.
func (d *denials) trim(now time.Time) {
	for address, times := range d.by {
		for len(times) > 0 && now.Sub(times[0]) > denialWindow {
			times = times[1:]
		}
		d.by[address] = times
		if len(times) == 0 {
			delete(d.by, address)
		}
	}
}

// Refused returns the number of denied requests per source address in the last ten minutes, up to 20 each.
func (s *Server) Refused() map[string]int {
	s.denials.mu.Lock()
	defer s.denials.mu.Unlock()
	s.denials.trim(s.config.Now())
	out := make(map[string]int, len(s.denials.by))
	for address, times := range s.denials.by {
		out[address] = len(times)
	}
	return out
}
