package server

import (
	"net/http"

	"roost/appliance/api"
	"roost/appliance/store"
)

// quorumRecoveryRoutes let the holder of the root key continue a site with one controller.
func (s *Server) quorumRecoveryRoutes() []route {
	get, post := http.MethodGet, http.MethodPost
	return []route{
		on(get, "/v1/site/quorum", rootHolder, "showQuorum", s.quorumState).allowStale(),
		on(post, "/v1/site/quorum/recover", rootHolder, "recoverQuorum", s.recoverQuorum).
			audited("make controller the only one").withDryRun().allowStale(),
		on(post, "/v1/node/sightings", node, "reportSightings", s.reportSightings).
			audited("report sightings").leniently().allowStale().forAllHosts(),
	}
}

func errNoRecovery() error {
	return api.Conflict.Errorf("cannot do this: this server is not an installed controller")
}

func (s *Server) quorumState(c *call, _ *nothing) (*api.QuorumState, error) {
	if s.config.Recovery == nil {
		return nil, errNoRecovery()
	}
	return s.config.Recovery.State(c.ctx)
}

func (s *Server) recoverQuorum(c *call, in *api.QuorumRecovery) (*api.QuorumChecks, error) {
	if s.config.Recovery == nil {
		return nil, errNoRecovery()
	}
	return s.config.Recovery.Recover(c.ctx, c.by, in)
}

func (s *Server) reportSightings(c *call, in *api.Sightings) (*api.WantedSightings, error) {
	if s.config.Recovery == nil {
		return nil, errNoRecovery()
	}
	from := &api.Host{ID: c.caller.ID, Name: c.caller.ID}
	err := s.config.Store.LocalView(c.ctx, func(tx *store.Tx) error {
		if h := store.Hosts().Peek(tx, from.ID); h != nil {
			from.Name = h.Name
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return s.config.Recovery.Report(c.ctx, from, in)
}
