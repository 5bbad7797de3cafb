package fleet

import (
	"cmp"
	"errors"
	"time"

	"roost/appliance/fleet/link"
)

// pace decides when a site dials again, and how often it sends heartbeats, from how its last links have ended.
type pace struct {
	least time.Duration // minimum of the backoff and of the heartbeat's interval
	down  time.Time     // start of the outage

	interval time.Duration // interval of the heartbeats on the last link
	cuts     int           // consecutive links that ended within their first heartbeats
	limit    time.Duration // limit of the interval; zero: none
}

// heartbeat returns the interval for a new link.
func (p *pace) heartbeat(configured time.Duration) time.Duration {
	p.interval = min(configured, cmp.Or(p.limit, configured))
	return p.interval
}

// served records the end of a link that has worked. Two short ones in a row suggest a proxy or NAT that cuts idle
// connections, so heartbeats become more frequent, until a link has lasted for a day.
func (p *pace) served(began, now time.Time, cause error) {
	p.down = now
	switch lasted := now.Sub(began); {
	case lasted > sessionTime-time.Hour:
		p.cuts = 0
		p.limit = 0
	case errors.Is(cause, errRedial) || lasted > 3*p.interval+link.Timeout:
		p.cuts = 0
	default:
		p.cuts++
		if p.cuts >= 2 {
			p.limit = max(min(p.interval, lasted)/2, p.least)
		}
	}
}

// backoff returns the longest delay before the next attempt. It grows with the outage and not with the number of
// attempts: when all sites return at once, an overloaded hub turns some away several times.
func (p *pace) backoff(now time.Time) time.Duration {
	return min(max(now.Sub(p.down)/2, p.least), 30*p.least, maxRedial)
}
