package server

import (
	"net/http"
	"reflect"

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

func workloadSchemaNames() map[reflect.Type]string {
	return map[reflect.Type]string{
		reflect.TypeFor[api.Migration]():      "Migration",
		reflect.TypeFor[api.Workload]():       "Workload",
		reflect.TypeFor[api.WorkloadAlarm]():  "WorkloadAlarm",
		reflect.TypeFor[api.WorkloadSource](): "WorkloadSource",
		reflect.TypeFor[api.Workloads]():      "WorkloadList",
	}
}
