package control

import (
	"context"
	"path/filepath"

	"roost/appliance/api"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/session"
	"roost/appliance/component/openstack/vmimage"
	"roost/appliance/operation"
	"roost/appliance/server"
	"roost/appliance/store"
)

// vmImageModule creates the manager of the images of VMs.
func (c *core) vmImageModule(sessions *openstack.Sessions) module {
	config := vmimage.Config{
		Store: c.store,
		Importer: &vmimage.Importer{
			Dir: filepath.Join(c.config.Dir, "vm-images"), Egress: c.config.egress, Allow: c.config.Allow,
		},
		Connect: c.config.Glance, Declares: c.declaresImage,
	}
	if config.Connect == nil {
		config.Connect = func(ctx context.Context) (*session.Session, error) { return c.connectGlance(ctx, sessions) }
	}
	m := vmimage.New(config)
	return module{
		routes: server.VMImageRoutes(m, c.vms), run: m.Run, runLocal: m.Prune,
		operations: []operation.Source{m.OperationSource()},
	}
}

func (c *core) connectGlance(ctx context.Context, sessions *openstack.Sessions) (*session.Session, error) {
	var address string
	err := c.store.View(ctx, func(tx *store.Tx) error {
		config := c.configs.Components(tx)
		p := store.Placement(tx)
		if config == nil || config.OpenStack == nil || len(p.OpenStack) == 0 {
			return api.Conflict.Errorf("the site does not run OpenStack; run a release that has it, such as one of " +
				"the recipe openstack, and enable it with roost site config --edit")
		}
		address = p.CloudAddress()
		return nil
	})
	if err != nil {
		return nil, err
	}
	return sessions.SignIn(ctx, address)
}

func (c *core) declaresImage(ctx context.Context, name string) (declared bool, err error) {
	err = c.store.View(ctx, func(tx *store.Tx) error {
		if config := c.configs.Components(tx); config != nil && config.OpenStack != nil {
			_, declared = config.OpenStack.Images[name]
		}
		return nil
	})
	return declared, err
}
