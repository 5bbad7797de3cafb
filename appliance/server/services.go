package server

import (
	"roost/appliance/api"
	"roost/appliance/api/redundancy"
	"roost/appliance/store"
)

// siteServices probes the store's members only without quorum, because that takes a second while one is unreachable.
func (s *Server) siteServices(c *call, _ *nothing) (out *api.SiteServices, err error) {
	var status *api.StoreStatus
	if s.config.Controller != nil && s.lostQuorum(c.ctx) {
		status, err = s.config.Controller.Quorum.Status(c.ctx)
		if err != nil {
			return nil, err
		}
	}
	err = s.config.Store.View(c.ctx, func(tx *store.Tx) error {
		out = new(s.servicesOf(tx, modelOf(tx, status)))
		return nil
	})
	return out, err
}

func (s *Server) servicesOf(tx *store.Tx, model *redundancy.Model) api.SiteServices {
	out := api.SiteServices{Services: model.Services(), Addresses: model.Addresses(), Placement: store.Placement(tx)}
	if s.config.Controller != nil {
		out.Operations = s.config.Controller.Operations(tx)
	}
	return out
}

// modelOf returns the model of the site's services. If status is not nil, its members replace the stored ones.
func modelOf(tx *store.Tx, status *api.StoreStatus) *redundancy.Model {
	site := store.Topology(tx)
	if status != nil {
		site.Members = status.Members
		site.Stale = status.Active == ""
	}
	return redundancy.New(site)
}
