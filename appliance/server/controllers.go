package server

import (
	"fmt"
	"net/http"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
)

// controllerRoutes serve the site status, store membership and switchover.
func (s *Server) controllerRoutes() []route {
	get := http.MethodGet
	post := http.MethodPost
	return []route{
		on(get, "/v1/site/status", reader, "showStatusOfSite", s.siteStatus).activeOnly().allowStale().onController().
			probed(),
		on(get, "/v1/site/services", reader, "showServicesOfSite", s.siteServices),
		on(post, "/v1/node/vote", node, "askForAPlaceAmongTheSite'sControllers", s.joinStore).
			audited("ask for a place among the site's controllers").
			orPending("The membership is not ready yet; repeat the request.").forAllHosts().onController(),
		on(post, "/v1/site/handover", operator, "handOverSite", s.activate).
			audited("hand over site").optionalBody().anySession().onController().
			dryRunIf(ifBody(func(in *api.Handover) bool { return in.Check })),
	}
}

func (s *Server) siteStatus(c *call, _ *nothing) (*api.SiteStatus, error) {
	out, err := s.config.Controller.Backups.Status(c.ctx)
	if err != nil {
		return nil, err
	}
	out.Store, err = s.config.Controller.Quorum.Status(c.ctx)
	if err != nil {
		return nil, err
	}
	out.Receivers, err = s.config.Messages.Status(c.ctx)
	if err != nil {
		return nil, err
	}
	err = s.config.Store.View(c.ctx, func(tx *store.Tx) error {
		out.Stale = s.config.Store.Stale(c.ctx)
		if out.Store.Active == "" {
			nameMembers(tx, out.Store.Members)
		}
		controllers := 0
		for _, v := range out.Store.Members {
			if !v.Witness {
				controllers++
			}
		}
		out.Fencing = s.config.Controller.Fences.List(tx)
		out.UPS = s.config.Controller.UPS.Status(tx)
		model := modelOf(tx, out.Store)
		out.SiteServices = s.servicesOf(tx, model)
		out.Unreplicated = unreplicated(store.Releases().List(tx), controllers)
		out.SinglePoints = slices.Concat(out.Unreplicated, model.SinglePoints())
		return nil
	})
	return out, err
}

// unreplicated lists the releases that are not replicated to a second controller yet.
func unreplicated(releases []*store.Release, controllers int) (out []string) {
	for _, r := range releases {
		if controllers > 1 && len(r.Controllers) < 2 {
			// frozen: release 0.4 matches the first word
			out = append(out, fmt.Sprintf("release %s %s, which the other controllers still fetch", r.Name, r.Version))
		}
	}
	return out
}

func (s *Server) activate(c *call, in *api.Handover) (*api.Handover, error) {
	return s.config.Controller.Activate(c.ctx, c.by, in)
}

func (s *Server) joinStore(c *call, in *api.MemberRequest) (*api.Membership, error) {
	return s.config.Controller.Quorum.Join(c.ctx, c.caller.ID, in, c.by.Source)
}
