package control

import (
	"context"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/vm"
	"roost/appliance/store"
)

// addVMs creates the managers of roost vm.
func (c *Control) addVMs() {
	sessions := &openstack.Sessions{Secrets: c.cloudSecrets, Signer: c.config.Authority}
	c.vms = vm.New(vm.Config{Store: c.store, SignIn: sessions.SignIn})
	c.RunWhileActive(c.vms.Run)
	c.addVMImages(sessions)
}

func (c *Control) cloudSecrets(ctx context.Context) (secrets component.Secrets, accounts *api.Accounts, err error) {
	err = c.store.View(ctx, func(tx *store.Tx) error { accounts = store.Placement(tx).Accounts; return nil })
	if err == nil {
		secrets, err = c.components.Secrets(ctx, openstack.Name)
	}
	return secrets, accounts, err
}
