package server

import (
	"errors"
	"slices"

	"roost/appliance/api"
	"roost/appliance/fault"
	"roost/appliance/store"
)

// always makes a route answer where most controllers are away, from what this one has.
func (r route) always() route {
	r.recalls = true
	return r
}

// view runs f on the newest records; for a route that always answers, on those that this controller has if there is no
// majority.
func (s *Server) view(c *call, f func(tx *store.Tx) error) error {
	if !c.recalls {
		return s.config.Store.View(c.ctx, f)
	}
	var p *api.Problem
	if err := s.config.Store.Refer(c.ctx); err == nil || errors.As(err, &p) && p.Controller != "" {
		if err = s.config.Store.View(c.ctx, f); !api.Busy.In(err) {
			return err
		}
	}
	return s.config.Store.Recall(c.ctx, f)
}

// unstored adds to the last page of alarms what this controller knows and the store does not.
func (s *Server) unstored(c *call, l fault.List, out *api.List[*api.Alarm]) error {
	if out.Next != "" {
		return nil
	}
	return s.view(c, func(tx *store.Tx) error {
		for _, a := range s.config.Faults.Unstored(tx, l) {
			known := store.Alarms().Get(tx, a.ID)
			if known != nil && (known.State == api.Standing || known.State == a.State) {
				continue
			}
			out.Items = slices.DeleteFunc(out.Items, func(other *api.Alarm) bool { return other.ID == a.ID })
			out.Items = append(out.Items, a)
		}
		return nil
	})
}
