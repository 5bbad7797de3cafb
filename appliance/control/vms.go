package control

import (
	"context"
	"path/filepath"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/vm"
	"roost/appliance/component/openstack/vmimage"
	"roost/appliance/control/leases"
	"roost/appliance/operation"
	"roost/appliance/server"
	"roost/appliance/store"
)

// vmModule creates the manager of roost vm.
func (c *core) vmModule(sessions *openstack.Sessions) module {
	staging := &vmimage.Importer{Dir: filepath.Join(c.config.Dir, "vm-imports")}
	staging.Retain(nil) // no import survives a restart
	c.vms = vm.New(vm.Config{
		Store: c.store, SignIn: sessions.SignIn, Staging: staging, OpenVolume: c.openVolume, Sample: c.usage.VMSample,
		Leases: func(tx *store.Tx) map[string][]api.VMLease { return leases.Current(tx, time.Now()) },
	})
	return module{
		routes: server.VMRoutes(c.vms, c.usage), run: c.vms.Run, topic: c.vms.Topic(),
		operations: []operation.Source{c.vms.OperationSource()},
	}
}

func (c *core) openVolume(ctx context.Context, id string) (vm.Volume, error) {
	var monitors string
	err := c.store.View(ctx, func(tx *store.Tx) error { monitors = store.Placement(tx).MonHost(); return nil })
	if err != nil {
		return nil, err
	}
	secrets, err := c.components.Secrets(ctx, ceph.Authority{}.Name())
	if err != nil {
		return nil, err
	}
	user, key := ceph.Cinder(secrets)
	return vmimage.OpenVolume(ctx, monitors, user, key, id)
}

func (c *core) cloudSecrets(ctx context.Context) (secrets component.Secrets, accounts *api.Accounts, err error) {
	err = c.store.View(ctx, func(tx *store.Tx) error { accounts = store.Placement(tx).Accounts; return nil })
	if err == nil {
		secrets, err = c.components.Secrets(ctx, openstack.Name)
	}
	return secrets, accounts, err
}
