package server

import (
	"fmt"
	"sync"
	"time"
)

// Rate limit on the audit records of one caller's refused requests: a burst, then one per interval.
const (
	refusalBurst    = 20
	refusalInterval = 10 * time.Second
)

// refusalLimiter is a token bucket per caller that keeps refused requests from filling the store. Each audit record
// includes the number of requests that were skipped before it.
type refusalLimiter struct {
	mu sync.Mutex // guards by
	by map[string]*tokenBucket
}

type tokenBucket struct {
	tokens  float64 // records that may be written now
	at      time.Time
	skipped int
}

// detail returns the detail for the audit record of a refused request, or false if the record is to be skipped.
func (r *refusalLimiter) detail(caller, text string, now time.Time) (string, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.by[caller]
	if c == nil {
		if r.by == nil || len(r.by) >= 1000 { // more than a site has operators
			r.by = map[string]*tokenBucket{}
		}
		c = &tokenBucket{tokens: refusalBurst, at: now}
		r.by[caller] = c
	}
	c.tokens = min(refusalBurst, c.tokens+max(0, now.Sub(c.at).Seconds())/refusalInterval.Seconds())
	c.at = now
	if c.tokens < 1 {
		c.skipped++
		return "", false
	}
	if c.skipped > 0 {
		text = fmt.Sprintf("%s (and %d refused requests before it)", text, c.skipped)
	}
	c.tokens--
	c.skipped = 0
	return text, true
}
