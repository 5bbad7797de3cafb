package daemon

import (
	"context"
	"path/filepath"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/linux/device"
	"roost/appliance/linux/device/plugin"
	"roost/appliance/linux/inventory"
	"roost/appliance/spec"
	"roost/updater/install"
)

// devices returns the loops that bind this host's devices, and offer them to the kubelet.
func (d *daemon) devices(host string) (*device.Agent, *plugin.Plugin) {
	changed := make(chan struct{}, 1)
	agent := &device.Agent{
		Root: d.root, Units: d.machine, Host: host, Disk: d.boot.Disk, Config: d.inUse.Load, Drained: d.locks.Drained,
		Uptime: d.machine.Uptime, Reconcile: d.faults.Reconcile, Changed: changed, Log: d.log,
		Hardware: func(fresh bool) *api.Inventory {
			if fresh { // the site then gets the new functions with the next report
				d.mu.Lock()
				d.hardware = nil
				d.mu.Unlock()
			}
			hardware, _ := d.inventory() // it never fails
			return hardware
		},
	}
	return agent, &plugin.Plugin{
		Dir: filepath.Join("/", d.root, plugin.Dir), Changed: changed, Log: d.log,
		Functions: func() []device.Function { return agent.Functions(spec.ForPods) },
	}
}

// Devices binds the configured devices, outside the daemon's sandbox.
func Devices(ctx context.Context) error {
	return device.Binder{
		Root: "/", Kernel: device.Linux{}, Run: linux.Machine{Root: "/"}.Run, Inspect: install.Inspect,
		Hardware: func() (machine *api.Inventory, err error) {
			machine = inventory.Read("/")
			machine.Links, err = inventory.Links(machine.NICs)
			return machine, err
		},
	}.Apply(ctx)
}
