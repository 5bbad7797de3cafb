package server

import (
	"net/http"

	"roost/appliance/component/inspection"
)

// InspectionRoutes returns the route that describes Ceph or Kubernetes. Events can quote the output of applications, so
// it counts as a read of secrets.
func InspectionRoutes(m *inspection.Manager) Routes {
	return Routes{
		on(http.MethodGet, "/v1/components/{component}/inspection", operator, "inspectComponent",
			show("component", m.Inspect)).audited("inspect component").activeOnly(),
	}
}
