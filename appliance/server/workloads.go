package server

import (
	"net/http"

	"roost/appliance/api"
	"roost/appliance/component/workload"
)

// WorkloadRoutes returns the route of the inventory of VMs and pods.
func WorkloadRoutes(m *workload.Manager) Routes {
	find := func(c *call, _ *nothing) (*api.Workloads, error) {
		query := c.request.URL.Query()
		return m.List(c.ctx, workload.Filter{Host: query.Get("host"), Kind: query.Get("kind")})
	}
	return Routes{on(http.MethodGet, "/v1/workloads", reader, "listWorkloads", find).reads("host", "kind").activeOnly()}
}
