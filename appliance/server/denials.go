package server

import (
	"sync"
	"time"

	"roost/appliance/api"
)

// Requests that are remembered because the one who made them may not do so.
const (
	denialTime      = 10 * time.Minute
	denialsKept     = 20   // of one address
	deniedAddresses = 1000 // strangers can have many
)

// denials remembers when requests from an address were refused.
type denials struct {
	mu sync.Mutex // guards by
	by map[string][]time.Time
}

func (d *denials) add(address string, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	times, known := d.by[address]
	if !known && len(d.by) >= deniedAddresses {
		if d.trim(now); len(d.by) >= deniedAddresses {
			return
		}
	}
	if d.by == nil {
		d.by = map[string][]time.Time{}
	}
	d.by[address] = append(times[max(0, len(times)-denialsKept+1):], now)
}

// note remembers a refused request, unless it is one of an operator who may do less.
func (s *Server) note(c *call, err error) {
	if api.Denied.In(err) && c.role == "" {
		s.denials.add(c.by.Source, s.config.Now())
	}
}

// trim forgets what is long ago.
func (d *denials) trim(now time.Time) {
	for address, times := range d.by {
		for len(times) > 0 && now.Sub(times[0]) > denialTime {
			times = times[1:]
		}
		if d.by[address] = times; len(times) == 0 {
			delete(d.by, address)
		}
	}
}

// Refused returns how many requests of each address were refused within the last ten minutes, because whoever made them
// may not do so. It counts to 20.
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
