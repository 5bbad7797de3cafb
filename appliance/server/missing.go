package server

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// outage is how long the site has had no active controller, as far as requests and [Server.Observe] have shown.
type outage struct {
	mu    sync.Mutex // guards since
	since time.Time  // zero: it has one
}

// takeover is how long the site may be without an active controller while another one takes over.
const takeover = 5 * time.Second

// lasts reports whether no controller can take over.
func (o *outage) lasts(active bool, now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if active {
		o.since = time.Time{}
	} else if o.since.IsZero() {
		o.since = now
	}
	return !active && now.Sub(o.since) > takeover
}

// Observe notes whether the site has an active controller, so that the first request of an outage need not wait for a
// failover.
func (s *Server) Observe(active bool) { s.outage.lasts(active, s.config.Now()) }

// lostQuorum reports whether this controller has known of no active one for longer than a failover takes.
func (s *Server) lostQuorum(ctx context.Context) bool {
	return s.outage.lasts(namesActive(s.config.Store.Refer(ctx)), s.config.Now())
}

// namesActive reports whether a result of [store.Store.Refer] says that some controller is active.
func namesActive(err error) bool {
	var p *api.Problem
	return !errors.As(err, &p) || p.Controller != ""
}

// refer returns nil at the active controller, and else who takes the request. Where nobody does, operators are told
// which controllers are missing. Strangers are not.
func (s *Server) refer(c *call) error {
	err := s.config.Store.Refer(c.ctx)
	var p *api.Problem
	if !s.outage.lasts(namesActive(err), s.config.Now()) || s.config.Quorum == nil || !errors.As(err, &p) {
		return err
	}
	known := s.config.Store.Recall(c.ctx, func(tx *store.Tx) error {
		_, _, err := judge(store.Sites().Get(tx, "site"), c, reader)
		return err
	})
	if known != nil {
		return err
	}
	missing, failure := s.config.Quorum.Missing(c.ctx)
	if failure != nil || len(missing) == 0 {
		return err
	}
	out, action := *p, "change the site"
	if c.request.URL.Path == "/v1/operator/ticket" {
		action = "sign in to the console without quorum"
	}
	out.Detail = "cannot " + action + ": no controller is active, for " +
		strings.Join(missing, " and ") + " cannot be reached"
	out.Hint = "hosts go on as they are; switch on the controllers that are off, or check their network; " +
		"roost site status, alarm list, host list, host logs and support still work, as do browsers that are signed in"
	return &out
}
