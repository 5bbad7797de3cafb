package component

import (
	"context"
	"fmt"
	"sync"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// Binding is the address at which a component runs in the subnet of one role. The site needs it to order a move, and to
// refuse the removal of a subnet that is in use.
type Binding struct {
	mu      sync.Mutex // guards the fields below
	address string
	others  []string // further addresses in use, which do not follow the role
}

// Steps returns the step that records an address. It must follow those that restart the services. A site without
// subnets has none.
func (b *Binding) Steps(c *spec.Config, address string, others ...string) []Step {
	if _, found := c.RoleAddress(spec.RoleManagement); !found {
		return nil
	}
	return []Step{{Name: "address", Check: func(context.Context) error {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.address = address
		b.others = others
		return nil
	}}}
}

// Report adds the recorded address under a role, and any others under ROLE.1, ROLE.2 and so on.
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
	for i, other := range b.others {
		if other != b.address {
			status.Bound[fmt.Sprint(role, ".", i+1)] = other
		}
	}
}
