package server

import (
	"strconv"

	"roost/appliance/api"
	"roost/appliance/manager/config"
	"roost/appliance/spec"
)

// forced reports whether the query parameter force allows a request to break the site's quorum, or to cut it off.
func (c *call) forced() bool {
	force, _ := strconv.ParseBool(c.request.URL.Query().Get("force")) // an invalid value means false
	return force
}

func ifForcedByQuery(c *call, _ any) bool { return c.forced() }

func (s *Server) restartHost(c *call, in *api.Restart) (*api.Host, error) {
	return s.config.Host.Restart(c.ctx, c.by, c.path("host"), in, c.forced())
}

func (s *Server) rollBackHost(c *call, _ *nothing) (*api.Host, error) {
	return s.config.Software.Rollback(c.ctx, c.by, c.path("host"), c.forced())
}

func (s *Server) configureHost(c *call, in *spec.Config) (*spec.Config, error) {
	if err := config.CheckSecrets(c.by, in); err != nil {
		return nil, err
	}
	c.readKeepAudit(in.Firewall)
	if c.forced() {
		return s.config.Configs.ForceChange(c.ctx, c.by, c.path("host"), in, c.confirmedRemovals())
	}
	return s.config.Configs.Change(c.ctx, c.by, c.path("host"), in, c.confirmedRemovals())
}
