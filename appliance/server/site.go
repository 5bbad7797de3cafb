package server

import (
	"net/http"

	"roost/appliance/api"
	"roost/appliance/store"
)

func (s *Server) siteRoutes() []route {
	return []route{
		on(http.MethodGet, "/v1/site", anyone, "showSite", s.site).watched("site"),
		on(http.MethodPut, "/v1/site/current", operator, "chooseReleaseForNewMachines", s.setCurrent).
			audited("choose release for new machines"),
		on(http.MethodPost, "/v1/site/shutdown", operator, "shutDownSite", s.shutDownSite).audited("shut down site").
			withDryRun(),
	}
}

func (s *Server) site(c *call, _ *nothing) (*api.Site, error) {
	var site *api.Site
	err := s.config.Store.View(c.ctx, func(tx *store.Tx) error {
		site = store.Sites().Get(tx, "site")
		if site == nil {
			return api.NotFound.Errorf("cannot show site: it has no record yet")
		}
		if site.Controllers == nil {
			site.Controllers = []string{} // the schema requires an array
		}
		return nil
	})
	_, denied := checkRole(site, c, requirement{role: reader}, s.config.Now())
	if err == nil && denied != nil {
		site.Operators = nil
	}
	return site, err
}

func (s *Server) setCurrent(c *call, in *releaseRequest) (*api.Site, error) {
	return s.config.Software.SetCurrent(c.ctx, c.by, in.Release)
}

func (s *Server) shutDownSite(c *call, in *api.SiteShutdownRequest) (*api.SiteShutdown, error) {
	return s.config.Host.ShutDownSite(c.ctx, c.by, in)
}
