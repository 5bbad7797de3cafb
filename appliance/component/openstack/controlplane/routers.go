package controlplane

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/extensions/layer3/routers"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/ports"

	"roost/appliance/component/openstack"
)

// routerMark is the description that distinguishes declared routers from those that users create.
const routerMark = "of the site's configuration"

// routers ensures the declared routers.
func (c *configurator) routers(ctx context.Context, ids map[string]networkIDs) error {
	client := c.Service("network")
	for _, name := range slices.Sorted(maps.Keys(c.plan.Spec.Routers)) {
		desired := c.plan.Spec.Routers[name]
		id, err := c.router(ctx, client, name, ids[desired.External].network)
		if err != nil {
			return err
		}
		if err := c.attach(ctx, client, id, name, desired.Networks, ids); err != nil {
			return err
		}
	}
	return nil
}

// router ensures one router, with a gateway on an external network or without one.
func (c *configurator) router(
	ctx context.Context, client *gophercloud.ServiceClient, name, external string,
) (id string, err error) {
	page, err := routers.List(client, routers.ListOpts{Name: name, Description: routerMark}).AllPages(ctx)
	if err != nil {
		return "", fmt.Errorf("cannot read routers: %w", err)
	}
	list, err := routers.ExtractRouters(page)
	if err != nil {
		return "", fmt.Errorf("cannot read routers: %w", err)
	}
	list = openstack.OwnedBy(c.Project(), list, func(r routers.Router) string { return r.ProjectID })
	if len(list) == 0 {
		err = c.ensure("router "+name, func() error {
			opts := routers.CreateOpts{Name: name, Description: routerMark}
			if external != "" {
				opts.GatewayInfo = &routers.GatewayInfo{NetworkID: external}
			}
			created, err := routers.Create(ctx, client, opts).Extract()
			if err == nil {
				id = created.ID
			}
			return err
		})
		return id, err
	}
	if list[0].GatewayInfo.NetworkID == external {
		return list[0].ID, nil
	}
	return list[0].ID, c.ensure("gateway of router "+name, func() error {
		return routers.Update(ctx, client, list[0].ID,
			routers.UpdateOpts{GatewayInfo: &routers.GatewayInfo{NetworkID: external}}).Err
	})
}

// attach reconciles a router's interfaces on the declared networks. It leaves interfaces on other networks to their
// users.
func (c *configurator) attach(
	ctx context.Context, client *gophercloud.ServiceClient, id, name string, wanted []string, ids map[string]networkIDs,
) error {
	page, err := ports.List(client, ports.ListOpts{DeviceID: id, DeviceOwner: "network:router_interface"}).AllPages(ctx)
	if err != nil {
		return fmt.Errorf("cannot read ports of router %s: %w", name, err)
	}
	list, err := ports.ExtractPorts(page)
	if err != nil {
		return fmt.Errorf("cannot read ports of router %s: %w", name, err)
	}
	attached := map[string]bool{}
	for _, p := range list {
		for _, address := range p.FixedIPs {
			attached[address.SubnetID] = true
		}
	}
	for _, network := range slices.Sorted(maps.Keys(ids)) {
		subnet := ids[network].subnet
		want := slices.Contains(wanted, network)
		if attached[subnet] == want {
			continue
		}
		err := c.ensure("port of router "+name+" in network "+network, func() error {
			if want {
				return routers.AddInterface(ctx, client, id, routers.AddInterfaceOpts{SubnetID: subnet}).Err
			}
			return routers.RemoveInterface(ctx, client, id, routers.RemoveInterfaceOpts{SubnetID: subnet}).Err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
