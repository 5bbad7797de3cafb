package server

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/fault"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// allowStale serves a route without quorum, from this controller's copy of the store. Routes by which operators read
// records are served that way by default. All of them are also served on the diagnostic link to the hub.
func (r route) allowStale() route {
	r.stale = true
	return r
}

// servesStale reports whether a call is served without quorum. Access is then checked against the same stale copy, so
// admin-only reads are excluded.
func (r route) servesStale(byOperator bool) bool {
	reads := r.Method == http.MethodGet && r.Stream == nil && r.access != admin
	return r.stale || reads && byOperator
}

// isOperator reports whether a caller has an operator's certificate, or the key of one of the fleet's people. It needs
// no quorum, and authorizes nothing.
func (s *Server) isOperator(c *call) bool {
	if c.caller.Kind != "enrolling" {
		return c.caller.Kind == "operator"
	}
	listed := false
	err := s.config.Store.LocalView(c.ctx, func(tx *store.Tx) error {
		listed = isFromFleet(store.Sites().Peek(tx, "site"), c)
		return nil
	})
	return listed && err == nil
}

// checkController returns nil if this controller serves the call, and otherwise a problem that names the active
// controller. Without quorum, it serves stale reads.
func (s *Server) checkController(c *call, r route) error {
	if r.servesStale(s.isOperator(c)) {
		lost := s.lostQuorum(c.ctx)
		stale := new(atomic.Bool)
		stale.Store(lost)
		c.ctx = s.config.Store.AllowStale(c.ctx, stale)
		if lost {
			return nil
		}
	}
	if r.active || r.Method != http.MethodGet {
		return s.requireActive(c)
	}
	return nil
}

// markStale marks a response that comes from this controller's local copy of the store.
func (s *Server) markStale(c *call, w http.ResponseWriter) {
	if s.config.Store.Stale(c.ctx) {
		w.Header().Set(api.StaleHeader, "true")
	}
}

// staleSessions keeps browsers signed in without quorum. Signing in still needs quorum, because it consumes a ticket.
type staleSessions struct {
	*trust.Manager
	server *Server
}

func (s staleSessions) Session(ctx context.Context, secret string) (*api.Session, error) {
	stale := new(atomic.Bool)
	stale.Store(s.server.lostQuorum(ctx))
	return s.Manager.Session(s.server.config.Store.AllowStale(ctx, stale), secret)
}

// nameMembers completes the store's members from their records. Without quorum, their status has only IDs.
func nameMembers(tx *store.Tx, members []api.Member) {
	for i := range members {
		m := &members[i]
		var since time.Time
		if h := store.Hosts().Get(tx, m.Host); h != nil {
			// The loss that broke the quorum could not be recorded.
			m.Name = h.Name
			since = h.LastSeen
		}
		if v := store.Votes().Get(tx, m.Host); v != nil {
			m.Name = v.Name
			m.URL = v.URL
			m.Witness = v.Witness
			since = cmp.Or(v.UnreachableSince, since)
		}
		if !since.IsZero() && since.Before(m.UnreachableSince) {
			m.UnreachableSince = since
		}
	}
}

// appendUnstored adds the alarms that exist only in this controller's memory to the last page of a list.
func (s *Server) appendUnstored(c *call, l fault.List, out *api.List[*api.Alarm]) error {
	if out.Next != "" {
		return nil
	}
	return s.config.Store.View(c.ctx, func(tx *store.Tx) error {
		out.Items = s.withUnstored(tx, l, out.Items)
		return nil
	})
}

func (s *Server) withUnstored(tx *store.Tx, l fault.List, alarms []*api.Alarm) []*api.Alarm {
	for _, a := range s.config.Faults.Unstored(tx, l) {
		stored := store.Alarms().Get(tx, a.ID)
		// A stored quorum-lost describes an earlier outage, because the present one cannot be written.
		outage := a.Kind == fault.QuorumLost && a.State == api.Active
		if !outage && stored != nil && (stored.State == api.Active || stored.State == a.State) {
			continue
		}
		alarms = append(slices.DeleteFunc(alarms, func(other *api.Alarm) bool { return other.ID == a.ID }), a)
	}
	return alarms
}

// findAlarm is like [fault.Find], but also finds an active alarm that is not stored, by its ID or kind.
func (s *Server) findAlarm(tx *store.Tx, ref string) (*api.Alarm, error) {
	for _, a := range s.withUnstored(tx, fault.List{}, nil) {
		if a.ID == ref || a.Kind == ref {
			return a, nil
		}
	}
	return fault.Find(tx, ref)
}
