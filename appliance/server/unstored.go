package server

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"

	"roost/appliance/api"
	"roost/appliance/fault"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// always makes a route answer without quorum, from this controller's copy of the store. Routes by which operators read
// records do so without it.
func (r route) always() route {
	r.recalls = true
	return r
}

// servesStale reports whether a call is answered without quorum. Access is then checked against the same stale copy,
// so what only admins may read is left out.
func (r route) servesStale(c *call) bool {
	reads := r.method == http.MethodGet && r.stream == nil && r.access != admin
	return r.recalls || reads && c.caller.Kind == "operator"
}

// direct returns nil if this controller serves a call, else who does. Without quorum it serves what it can.
func (s *Server) direct(c *call, r route) error {
	if r.servesStale(c) {
		lost, stale := s.lostQuorum(c.ctx), new(atomic.Bool)
		stale.Store(lost)
		c.ctx = s.config.Store.AllowStale(c.ctx, stale)
		if lost {
			return nil
		}
	}
	if r.active || r.method != http.MethodGet {
		return s.refer(c)
	}
	return nil
}

// markStale marks a response that is made of this controller's own copy.
func (s *Server) markStale(c *call, w http.ResponseWriter) {
	if s.config.Store.Stale(c.ctx) {
		w.Header().Set(api.StaleHeader, "true")
	}
}

// staleSessions keeps browsers signed in without quorum. To sign in needs quorum, for it uses up a ticket.
type staleSessions struct {
	*trust.Manager
	server *Server
}

func (s staleSessions) Session(ctx context.Context, secret string) (*api.Session, error) {
	stale := new(atomic.Bool)
	stale.Store(s.server.lostQuorum(ctx))
	return s.Manager.Session(s.server.config.Store.AllowStale(ctx, stale), secret)
}

// nameMembers adds to the members of the store what their records say. Without quorum, their status has only ids.
func nameMembers(tx *store.Tx, members []api.Vote) {
	for i := range members {
		m := &members[i]
		if v := store.Votes().Get(tx, m.Host); v != nil {
			m.Name, m.URL, m.Witness = v.Name, v.URL, v.Witness
			if !m.Silent.IsZero() && !v.Silent.IsZero() && v.Silent.Before(m.Silent) {
				m.Silent = v.Silent
			}
		} else if h := store.Hosts().Get(tx, m.Host); h != nil {
			m.Name = h.Name
		}
	}
}

// unstored adds to the last page of alarms what this controller knows and the store does not.
func (s *Server) unstored(c *call, l fault.List, out *api.List[*api.Alarm]) error {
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
		known := store.Alarms().Get(tx, a.ID)
		if known != nil && (known.State == api.Standing || known.State == a.State) {
			continue
		}
		alarms = append(slices.DeleteFunc(alarms, func(other *api.Alarm) bool { return other.ID == a.ID }), a)
	}
	return alarms
}

// findAlarm is [fault.Find] that also finds an active alarm which is not stored, by its id or kind.
func (s *Server) findAlarm(tx *store.Tx, ref string) (*api.Alarm, error) {
	for _, a := range s.withUnstored(tx, fault.List{}, nil) {
		if a.ID == ref || a.Kind == ref {
			return a, nil
		}
	}
	return fault.Find(tx, ref)
}
