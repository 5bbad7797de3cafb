package server

import (
	"net/http"

	"roost/appliance/api"
	"roost/appliance/manager/service/group"
	"roost/appliance/store"
)

// GroupRoutes returns the routes of service groups.
func GroupRoutes(groups *group.Manager) Routes {
	routes := Routes{
		on(http.MethodGet, "/v1/services", reader, "listServiceGroups", list(groups.List)).watched("service"),
		on(http.MethodGet, "/v1/services/{service}", reader, "showServiceGroup", show("service", groups.Show)),
	}
	for _, verb := range group.Verbs() {
		handle := func(c *call, in *api.ServiceRequest) (*api.ServiceGroup, error) {
			return groups.Request(c.ctx, c.by, verb, c.path("service"), in)
		}
		r := on(http.MethodPost, "/v1/services/{service}/"+verb, operator, verb+"ServiceGroup", handle)
		routes = append(routes, r.audited(verb+" service").optionalBody().anySession())
	}
	return routes
}

func collectGroups(g gauges, tx *store.Tx) {
	for _, s := range store.ServiceGroups().Scan(tx) {
		if s.Spec == nil {
			continue
		}
		for _, state := range []api.State{api.Up, api.Degraded, api.Down, api.InstanceStopped} {
			g.add("roost_service_group_state", boolValue(s.State == state), s.Name, string(state))
		}
		for _, in := range s.Instances {
			g.add("roost_service_group_instances", 1, s.Name, in.HostName, string(in.State))
		}
		g.add("roost_service_group_standby_hosts", float64(len(s.Standby)), s.Name)
	}
}
