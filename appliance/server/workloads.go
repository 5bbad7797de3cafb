package server

import (
	"net/http"

	"roost/appliance/api"
	"roost/appliance/component/workload"
)

func (s *Server) workloadRoute() route {
	return on(http.MethodGet, "/v1/workloads", reader, "listWorkloads", s.workloads).reads("host", "kind").activeOnly()
}

func (s *Server) workloads(c *call, _ *nothing) (*api.Workloads, error) {
	query := c.request.URL.Query()
	return s.config.Workloads.List(c.ctx, workload.Filter{Host: query.Get("host"), Kind: query.Get("kind")})
}
