package control

import (
	"context"

	"roost/appliance/component"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/vm"
)

// addVMs creates the manager of roost vm.
func (c *Control) addVMs() {
	sessions := &openstack.Sessions{
		Secrets: func(ctx context.Context) (component.Secrets, error) {
			return c.components.Secrets(ctx, openstack.Name)
		},
		Signer: c.config.Authority,
	}
	c.vms = vm.New(vm.Config{Store: c.store, SignIn: sessions.SignIn})
	c.RunWhileActive(c.vms.Run)
}
