package server

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
)

// streams tracks the long-running requests of operators: watches and release transfers, which can last for hours. They
// are canceled when the operator is removed or loses the required role.
type streams struct {
	mu    sync.Mutex // guards calls; held during a cancellation, so that none happens after the handler has returned
	calls map[*call]stream
}

type stream struct {
	caller    *call // a copy, because authorization changes the original concurrently
	need      access
	cancel    context.CancelFunc
	transport *http.ResponseController
}

// authorizeStream authorizes a long-running request, and registers it until [streams.remove]. A denied request is not
// registered, because a cancellation would replace its error by a reset of the stream.
func (s *Server) authorizeStream(c *call, w http.ResponseWriter, r route) error {
	if err := s.authorize(c, r); err != nil || c.caller.Kind != "operator" {
		return err
	}
	s.streams.add(c, w, r.access)
	return s.authorize(c, r) // the operator may have been removed before the registration
}

func (p *streams) add(c *call, w http.ResponseWriter, need access) {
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

// cancelDenied cancels those of the requests that are still running, and whose operators no longer have their role.
func (p *streams) cancelDenied(calls []*call, site *api.Site) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range calls {
		stream, running := p.calls[c]
		if !running {
			continue
		}
		if _, _, err := checkRole(site, stream.caller, stream.need); err != nil {
			stream.cancel()
			// Reading a body ignores the context. A writer without deadlines has no body in transit.
			stream.transport.SetReadDeadline(time.Now())
			stream.transport.SetWriteDeadline(time.Now())
		}
	}
}
