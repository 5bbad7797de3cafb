package server

import (
	"net/http"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

func (s *Server) siteRoutes() []route {
	return []route{
		on(http.MethodGet, "/v1/site", anyone, "show site", s.site).watched("site"),
		on(http.MethodPut, "/v1/site/current", operator, "choose release for new machines", s.setCurrent),
	}
}

// choice is the body of requests that name a release.
type choice struct {
	Release images.Digest `json:"release"`
}

func (s *Server) site(c *call, _ *nothing) (*api.Site, error) {
	var site *api.Site
	err := s.config.Store.View(c.ctx, func(tx *store.Tx) error {
		if site = store.Sites().Get(tx, "site"); site == nil {
			return api.NotFound.Errorf("cannot show site: it has no record yet")
		}
		return nil
	})
	if _, _, denied := judge(site, c, reader); err == nil && denied != nil {
		site.Operators = nil
	}
	return site, err
}

func (s *Server) setCurrent(c *call, in *choice) (*api.Site, error) {
	return s.config.Software.SetCurrent(c.ctx, c.by, in.Release)
}
