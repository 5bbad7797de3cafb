package daemon

import (
	"context"
	"log/slog"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/openstack"
	"roost/appliance/linux"
)

func newOpenStack(env *componentEnv) (component.Component, func(context.Context) error, error) {
	keys, err := env.keys(openstack.Name)
	if err != nil {
		return nil, nil, err
	}
	return &openstack.Controller{Host: openstackHost(env, keys), Placed: env.hasOpenStack}, nil, nil
}

func newCompute(env *componentEnv) (component.Component, func(context.Context) error, error) {
	keys, err := env.keys("openstack-compute")
	if err != nil {
		return nil, nil, err
	}
	return &openstack.Compute{
		Host:          openstackHost(env, keys),
		Placed:        env.hasOpenStack,
		RunsWorkloads: env.assignment.Personality.RunsWorkloads(),
		Locked:        env.locks.Locked,
	}, nil, nil
}

func (env *componentEnv) hasOpenStack() bool {
	return env.services.Placement().OpenStack.Has(env.assignment.Host)
}

func openstackHost(env *componentEnv, keys component.Files) openstack.Host {
	return openstack.Host{Root: env.root, Machine: env.machine, Keys: keys, Join: env.join(openstack.Name),
		Ceph: env.join("ceph"), Image: env.image, Monitors: func() string { return env.services.Placement().MonHost() },
		Node: env.assignment.Name, Controllers: env.assignment.Controllers, Storage: env.storage, Now: time.Now}
}

// Front terminates TLS for OpenStack until ctx ends. path is the file with its routes.
func Front(ctx context.Context, path string, log *slog.Logger) error {
	front, err := openstack.OpenFront(path, log)
	if err != nil {
		return err
	}
	front.Ready = func() error { return linux.Machine{}.Notify(true, "serving OpenStack") }
	return front.Run(ctx)
}
