package server

import (
	"net/http"

	"roost/appliance/api"
	"roost/appliance/manager/service/recovery"
	"roost/appliance/store"
)

type recoveryAPI struct {
	manager *recovery.Manager
	store   *store.Store
}

// QuorumRecoveryRoutes let the holder of the root key continue a site with one controller.
func QuorumRecoveryRoutes(m *recovery.Manager, s *store.Store) Routes {
	a := recoveryAPI{m, s}
	get := http.MethodGet
	post := http.MethodPost
	routes := Routes{
		on(get, "/v1/site/quorum", rootHolder, "showQuorum", a.quorumState).allowStale(),
		on(post, "/v1/site/quorum/recover", rootHolder, "recoverQuorum", a.recoverQuorum).
			audited("make controller the only one").withDryRun().allowStale(),
		on(post, "/v1/node/sightings", node, "reportSightings", a.reportSightings).
			audited("report sightings").leniently().allowStale().forAllHosts(),
	}
	for i := range routes {
		routes[i].seedError = api.Conflict.Errorf("cannot do this: this server is not an installed controller")
	}
	return routes
}

func (a recoveryAPI) quorumState(c *call, _ *nothing) (*api.QuorumState, error) {
	return a.manager.State(c.ctx)
}

func (a recoveryAPI) recoverQuorum(c *call, in *api.QuorumRecovery) (*api.QuorumChecks, error) {
	return a.manager.Recover(c.ctx, c.by, in)
}

func (a recoveryAPI) reportSightings(c *call, in *api.Sightings) (*api.WantedSightings, error) {
	from := &api.Host{ID: c.caller.ID, Name: c.caller.ID}
	err := a.store.LocalView(c.ctx, func(tx *store.Tx) error {
		if h := store.Hosts().Peek(tx, from.ID); h != nil {
			from.Name = h.Name
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return a.manager.Report(c.ctx, from, in)
}
