package daemon

import (
	"context"
	"path/filepath"
	"slices"

	"roost/appliance/backup/data"
	"roost/appliance/client"
	"roost/appliance/component"
	"roost/appliance/component/openstack/controlplane"
	"roost/appliance/component/openstack/hypervisor"
	"roost/appliance/component/volume/freeze"
	"roost/appliance/component/volume/local"
	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/appliance/trust"
)

// takeSnapshots executes the orders for backups of data, if the release can run VMs, or has volumes or state.
func (d *daemon) takeSnapshots(
	ctx context.Context, id *trust.Identity, sibling *client.Client, components *component.Agent,
) error {
	agent := &data.Agent{Stores: map[string]data.Store{}, Connect: func() (data.Transfers, error) {
		own, err := d.poller(id, sibling) // a connection of its own, so that it does not delay reports
		return own.Site, err
	}}
	if compute := hypervisorOf(components); compute != nil {
		agent.Capture = compute.Capture
		disks := hypervisor.LocalDisks{Agent: compute}
		agent.Stores[spec.DataVM] = disks
		if err := disks.Recover(ctx); err != nil {
			d.log.Warn("cannot end an interrupted backup", "error", err)
		}
	}
	for _, c := range components.Components {
		if control, ok := c.(*controlplane.Agent); ok && slices.Contains(components.Image, c.Name()) {
			agent.Stores[spec.DataImage] = controlplane.ImageFiles{Part: &control.Part}
		}
	}
	if d.hasVolumes() {
		agent.Freeze = freeze.Freezer{Run: d.machine.Run}.Freeze
		pool := local.Pool{Dir: filepath.Join("/", d.root, local.Dir)}
		agent.Stores[spec.DataClaim] = local.Backups{Pool: pool, Freeze: agent.Freeze}
	}
	if len(d.directories.Paths) > 0 {
		agent.Directories = d.directories
	} else if len(agent.Stores) == 0 {
		return nil
	}
	site, err := d.poller(id, sibling)
	if err != nil {
		return err
	}
	defer site.Site.Close()
	agent.Site = site
	return agent.Run(ctx)
}

// flushVolumes flushes the volumes of which the site is about to take snapshots, if the release has volumes.
func (d *daemon) flushVolumes(ctx context.Context, id *trust.Identity, sibling *client.Client) error {
	if !d.hasVolumes() {
		return nil
	}
	site, err := d.poller(id, sibling)
	if err != nil {
		return err
	}
	defer site.Site.Close()
	return freeze.Freezer{Run: d.machine.Run}.ServeFlushes(ctx, site)
}

func (d *daemon) hasVolumes() bool { return linux.Exists(filepath.Join(d.root, "usr/bin/volumed")) }
