package control

import (
	"roost/appliance/component/volume/repair"
	"roost/appliance/operation"
	"roost/appliance/server"
)

// repairModule creates the manager of the repairs of volumes.
func (c *core) repairModule() module {
	m := repair.New(c.store)
	return module{
		routes: server.VolumeRoutes(m), topic: m.Topic(),
		operations: []operation.Source{m.OperationSource()},
	}
}
