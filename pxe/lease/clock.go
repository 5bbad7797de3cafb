package lease

import "time"

// own is the key under which the server holds its own address.
const own = "id:the server"

// clamp shortens leases that end later than a lease granted now could. They were granted while the clock was ahead,
// and might block their addresses for years. The caller holds mu.
func (s *Store) clamp(now time.Time) {
	longest := max(s.config.Longest, s.config.Hold, s.config.Quarantine)
	limit := now.Round(0).Add(longest + time.Minute) // without the monotonic reading, which hides steps of the clock
	stepped := s.limit.IsZero() || limit.Before(s.limit.Add(-time.Minute))
	if s.config.Longest == 0 || !stepped && limit.Before(s.limit) {
		return
	}
	s.limit = limit
	if !stepped {
		return
	}
	for _, b := range s.blocks {
		for _, e := range b.byAddress {
			if e.Key == own || e.State == Released || !e.Until.After(limit) {
				continue
			}
			e.Until = limit
			b.order(e)
			if e.State != Offered {
				s.record(e, nil)
			}
		}
	}
}
