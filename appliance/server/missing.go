package server

import (
	"errors"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// outage is how long the site has had no active controller, as far as requests have shown.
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

// refer returns nil at the active controller, and else who takes the request. Where nobody does, operators are told
// which controllers are missing. Strangers are not.
func (s *Server) refer(c *call) error {
	err := s.config.Store.Refer(c.ctx)
	var p *api.Problem
	active := !errors.As(err, &p) || p.Controller != ""
	if !s.outage.lasts(active, s.config.Now()) || s.config.Quorum == nil {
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
	out := *p
	out.Detail = "cannot change the site: no controller is active, for " +
		strings.Join(missing, " and ") + " cannot be reached"
	out.Hint = "hosts go on as they are; switch on the controllers that are off, or see to their network"
	return &out
}
