package component

import (
	"context"
	"sync"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// Binding is the address at which a component runs in the subnet of one role. The site needs it to order a move, and to
// refuse the removal of a subnet that is in use.
type Binding struct {
	mu      sync.Mutex // guards address
	address string
}

// Steps returns the step that records an address. It must follow those that restart the services. A site without
// subnets has none.
func (b *Binding) Steps(c *spec.Config, address string) []Step {
	if _, found := c.RoleAddress(spec.RoleManagement); !found {
		return nil
	}
	return []Step{{Name: "address", Check: func(context.Context) error {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.address = address
		return nil
	}}}
}

// Report adds the recorded address under a role.
func (b *Binding) Report(c *spec.Config, role string, status *api.ServiceStatus) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, found := c.RoleAddress(role); !found || b.address == "" {
		return
	}
	if status.Bound == nil {
		status.Bound = map[string]string{}
	}
	status.Bound[role] = b.address
}
