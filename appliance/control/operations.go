package control

import (
	"roost/appliance/operation"
	"roost/appliance/server"
)

// withOperations returns the modules, and one more that records and serves the operations of all of them.
func (c *core) withOperations(modules []module) []module {
	var sources []operation.Source
	var machines []operation.Machine
	for _, m := range modules {
		sources = append(sources, m.operations...)
		machines = append(machines, m.machines...)
	}
	observer := operation.NewObserver(c.store, machines...)
	index := operation.NewIndex(c.store, append(sources, observer.Source())...)
	return append(modules, module{routes: server.OperationRoutes(index), run: observer.Run})
}
