package server

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/trust"
)

// streams tracks the long-running requests of operators, such as watches and screens, which can last for hours. They
// are canceled when the operator is removed, loses the required rights, or reaches their end date.
type streams struct {
	// mu guards the fields. It is held during a cancellation, so that none happens after the handler has returned.
	mu    sync.Mutex
	calls map[*call]stream
	timer *time.Timer // timer of the next end date; may be nil
}

type stream struct {
	caller    *call // a copy, because authorization changes the original concurrently
	need      requirement
	cancel    context.CancelFunc
	transport *http.ResponseController
}

// authorizeStream authorizes a long-running request, and registers it until [streams.remove]. A denied request is not
// registered, because a cancellation would replace its error by a reset of the stream.
func (s *Server) authorizeStream(c *call, w http.ResponseWriter, r route) error {
	if err := s.authorize(c, r); err != nil || c.caller.Kind != "operator" {
		return err
	}
	s.streams.add(c, w, requirement{r.access, r.vmOperators, c.grantedVM})
	return s.authorize(c, r) // the operator may have been removed before the registration
}

func (p *streams) add(c *call, w http.ResponseWriter, need requirement) {
	ctx, cancel := context.WithCancel(c.ctx)
	c.ctx = ctx
	c.request = c.request.WithContext(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.calls == nil {
		p.calls = map[*call]stream{}
	}
	p.calls[c] = stream{&call{caller: c.caller, maxRole: c.maxRole}, need, cancel, http.NewResponseController(w)}
}

// remove ends the registration of a request, if it has one.
func (p *streams) remove(c *call) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if stream, found := p.calls[c]; found {
		stream.cancel()
		delete(p.calls, c)
	}
}

func (p *streams) list() []*call {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Keys(p.calls))
}

// cancelDenied cancels those of the requests that are still running, and whose operators no longer have their rights.
func (p *streams) cancelDenied(calls []*call, site *api.Site, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range calls {
		stream, running := p.calls[c]
		if !running {
			continue
		}
		if _, err := checkRole(site, stream.caller, stream.need, now); err != nil {
			stream.abort()
		}
	}
}

func (s stream) abort() {
	s.cancel()
	// Reading a body ignores the context. A writer without deadlines has no body in transit.
	s.transport.SetReadDeadline(time.Now())
	s.transport.SetWriteDeadline(time.Now())
}

// cancelAtEndDates cancels the requests of the operators in a site record as they reach their end dates, until it is
// called with the next record or with nil. It needs no quorum.
func (p *streams) cancelAtEndDates(site *api.Site, clock func() time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cancelEnded(site, clock)
}

// cancelEnded cancels the requests of operators whose access has ended, and schedules its next run. The caller holds
// p.mu.
func (p *streams) cancelEnded(site *api.Site, clock func() time.Time) {
	if p.timer != nil {
		p.timer.Stop()
		p.timer = nil
	}
	now := clock()
	for _, stream := range p.calls {
		if _, rights, _ := trust.OperatorOf(site, stream.caller.caller.Fingerprint); rights.EndedAt(now) {
			stream.abort()
		}
	}
	next := trust.NextEndDate(site, now)
	if next.IsZero() {
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(next.Sub(now), func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.timer == timer { // otherwise a newer record has arrived
			p.cancelEnded(site, clock)
		}
	})
	p.timer = timer
}
