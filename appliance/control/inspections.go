package control

import (
	"roost/appliance/component/inspection"
	"roost/appliance/server"
)

// inspectionModule creates the manager that reads Ceph and Kubernetes for support bundles.
func (c *core) inspectionModule() module {
	m := inspection.New(c.store)
	return module{routes: server.InspectionRoutes(m), topic: m.Topic()}
}
