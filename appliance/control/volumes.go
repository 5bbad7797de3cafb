package control

import (
	"roost/appliance/api/poll"
	"roost/appliance/component/volume/repair"
	"roost/appliance/operation"
	"roost/appliance/server"
)

// repairModule creates the manager of the repairs of volumes.
func (c *core) repairModule() module {
	m := repair.New(c.store)
	topic := poll.Topic{Name: repair.Topic, Serve: m.Serve, Reset: func(int64) {}} // its Run resets it
	return module{
		routes: server.VolumeRoutes(m), topic: topic, run: m.Run,
		operations: []operation.Source{m.OperationSource()},
	}
}
