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

// outage tracks how long the site has had no active controller, as seen by requests and [Server.Observe].
type outage struct {
	mu    sync.Mutex // guards since
	since time.Time  // zero: a controller is active
}

// failoverTime is how long the site may have no active controller during a failover.
const failoverTime = 5 * time.Second

// observe records whether a controller is active, and reports whether the outage has outlasted a failover.
func (o *outage) observe(active bool, now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if active {
		o.since = time.Time{}
	} else if o.since.IsZero() {
		o.since = now
	}
	return !active && now.Sub(o.since) > failoverTime
}

// Observe records whether the site has an active controller, so that the first request of an outage does not wait for
// a failover.
func (s *Server) Observe(active bool) { s.outage.observe(active, s.config.Now()) }

// lostQuorum reports whether this controller has seen no active controller for longer than a failover takes.
func (s *Server) lostQuorum(ctx context.Context) bool {
	return s.outage.observe(hasActive(s.config.Store.CheckLeader(ctx)), s.config.Now())
}

// hasActive reports whether a result of [store.Store.CheckLeader] indicates that some controller is active.
func hasActive(err error) bool {
	var p *api.Problem
	return !errors.As(err, &p) || p.Controller != ""
}

// requireActive returns nil on the active controller, and otherwise a problem that names it. During an outage the
// problem lists the unreachable controllers, but only for operators.
func (s *Server) requireActive(c *call) error {
	err := s.config.Store.CheckLeader(c.ctx)
	var p *api.Problem
	if !s.outage.observe(hasActive(err), s.config.Now()) || s.config.Controller == nil || !errors.As(err, &p) {
		return err
	}
	denied := s.config.Store.LocalView(c.ctx, func(tx *store.Tx) error {
		_, err := checkRole(store.Sites().Get(tx, "site"), c, requirement{role: reader}, s.config.Now())
		return err
	})
	if denied != nil {
		return err
	}
	missing, failure := s.config.Controller.Quorum.Missing(c.ctx)
	if failure != nil || len(missing) == 0 {
		return err
	}
	out := *p
	action := "change the site"
	if c.request.URL.Path == "/v1/operator/ticket" {
		action = "sign in to the console without quorum"
	}
	out.Detail = "cannot " + action + ": no controller is active, because " +
		strings.Join(missing, " and ") + " cannot be reached"
	out.Hint = "hosts keep running; power on the controllers that are off, or check their network; " +
		api.RecoverQuorumHint + "; " +
		"roost site status, alarm list, host list, host logs and support still work, as do browsers that are signed in"
	return &out
}
