package server

import (
	"net/http"
	"strconv"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// siteConfigLimit is what a configuration of a site may take in bytes; a thousand disks of Ceph take 150 kB.
const siteConfigLimit = 1 << 20

func (s *Server) siteConfigRoutes() []route {
	get, post, put := http.MethodGet, http.MethodPost, http.MethodPut
	configs := s.config.Configs
	return []route{
		on(get, "/v1/site/config", reader, "show configuration of site", s.siteConfig),
		on(put, "/v1/site/config", operator, "configure site", submit(configs.ChangeSite)).atMost(siteConfigLimit),
		on(post, "/v1/site/config/plan", reader, "plan configuration of site", s.planSite).atMost(siteConfigLimit),
		on(get, "/v1/site/config/revisions", reader, "list revisions of site's configuration", list(configs.History)),
		on(get, "/v1/site/config/revisions/{revision}", reader, "show earlier configuration of site", s.siteConfig),
		on(post, "/v1/site/config/revisions/{revision}/plan", reader, "plan return to configuration of site",
			s.planReturn),
		on(post, "/v1/site/config/revisions/{revision}/restore", operator, "return to configuration of site",
			s.returnSite),
		on(post, "/v1/hosts/{host}/config/plan", reader, "plan configuration of host", s.planHost).
			atMost(siteConfigLimit),
		on(post, "/v1/hosts/{host}/config/follow/plan", reader, "plan return of host to values of site", s.planFollow),
		on(get, "/v1/node/peers", node, "list endpoints for a network trial", s.trialPeers),
	}
}

// revision reads the revision in the path: 0, the one that holds, where the path has none.
func revision(c *call) (int64, error) {
	text := c.path("revision")
	if text == "" {
		return 0, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n <= 0 {
		return 0, api.Invalid.Errorf("cannot find configuration of the site: %q is not a revision", text)
	}
	return n, nil
}

func (s *Server) siteConfig(c *call, _ *nothing) (*spec.SiteConfig, error) {
	n, err := revision(c)
	if err != nil {
		return nil, err
	}
	return s.config.Configs.ShowSite(c.ctx, n)
}

func (s *Server) planSite(c *call, in *spec.SiteConfig) (*api.ConfigPlan, error) {
	return s.config.Configs.PlanSite(c.ctx, in)
}

func (s *Server) planReturn(c *call, _ *nothing) (*api.ConfigPlan, error) {
	n, err := revision(c)
	if err != nil {
		return nil, err
	}
	return s.config.Configs.PlanReturn(c.ctx, n)
}

func (s *Server) returnSite(c *call, _ *nothing) (*spec.SiteConfig, error) {
	n, err := revision(c)
	if err != nil {
		return nil, err
	}
	return s.config.Configs.Return(c.ctx, c.by, n)
}

func (s *Server) followSite(c *call, in *api.FollowRequest) (*spec.Config, error) {
	return s.config.Configs.Follow(c.ctx, c.by, c.path("host"), in.Fields)
}

func (s *Server) planHost(c *call, in *spec.Config) (*api.ConfigPlan, error) {
	return s.config.Configs.Plan(c.ctx, c.path("host"), in)
}

func (s *Server) planFollow(c *call, in *api.FollowRequest) (*api.ConfigPlan, error) {
	return s.config.Configs.PlanFollow(c.ctx, c.path("host"), in.Fields)
}

func (s *Server) trialPeers(c *call, _ *nothing) (*api.List[string], error) {
	return s.config.Configs.Peers(c.ctx, c.caller.ID)
}
