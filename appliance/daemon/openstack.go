package daemon

import (
	"context"
	"log/slog"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/openstack"
	"roost/appliance/linux"
)

func makeOpenStack(p *place) (component.Component, func(context.Context) error, error) {
	keys, err := p.keys(openstack.Name)
	if err != nil {
		return nil, nil, err
	}
	return &openstack.Controller{Host: openstackHost(p, keys), Control: p.assignment.HoldsComponents()}, nil, nil
}

func makeCompute(p *place) (component.Component, func(context.Context) error, error) {
	keys, err := p.keys("openstack-compute")
	if err != nil {
		return nil, nil, err
	}
	return &openstack.Compute{
		Host:          openstackHost(p, keys),
		Control:       p.assignment.HoldsComponents(),
		RunsWorkloads: p.assignment.Personality.RunsWorkloads(),
		Locked:        p.locks.Locked,
	}, nil, nil
}

func openstackHost(p *place, keys component.Files) openstack.Host {
	return openstack.Host{Root: p.root, Machine: p.machine, Keys: keys, Join: p.join(openstack.Name),
		Ceph: p.join("ceph"), Image: p.image,
		Node: p.assignment.Name, Controllers: p.assignment.Controllers, Storage: p.storage, Now: time.Now}
}

// Front ends TLS for OpenStack until ctx ends; path says what it leads where.
func Front(ctx context.Context, path string, log *slog.Logger) error {
	front, err := openstack.OpenFront(path, log)
	if err != nil {
		return err
	}
	front.Ready = func() error { return linux.Machine{}.Notify(true, "serves OpenStack") }
	return front.Run(ctx)
}
