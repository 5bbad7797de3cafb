package server

import (
	"net/http"
	"reflect"

	"roost/appliance/api"
	"roost/appliance/spec"
)

func (s *Server) fenceRoutes() []route {
	const path = "/v1/hosts/{host}/fence"
	return []route{
		on(http.MethodGet, path, reader, "showFencingOfHost", show("host", s.config.Fences.Show)),
		on(http.MethodPost, path, operator, "fenceHost", change("host", s.config.Fences.Confirm)).audited("fence host"),
	}
}

func fenceSchemaNames() map[reflect.Type]string {
	return map[reflect.Type]string{
		reflect.TypeFor[api.Fence]():        "Fence",
		reflect.TypeFor[api.FenceRequest](): "FenceRequest",
		reflect.TypeFor[api.Guard]():        "Guard",
		reflect.TypeFor[api.HostFencing]():  "HostFencing",
		reflect.TypeFor[api.Lease]():        "Lease",
		reflect.TypeFor[api.Path]():         "Path",
		reflect.TypeFor[api.Poll]():         "Poll",
		reflect.TypeFor[api.PollResponse](): "PollResponse",
		reflect.TypeFor[spec.Fencing]():     "Fencing",
	}
}
