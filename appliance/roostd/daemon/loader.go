package daemon

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/host"
	"roost/appliance/manager/software"
	"roost/images"
	"roost/images/disk"
	"roost/updater"
	"roost/updater/boot"
	"roost/updater/loader"
	"roost/updater/slot"
)

// openLoaders gives an engine the rescue partition. A container has neither that nor a loader.
func (d *daemon) openLoaders(engine *updater.Updater) error {
	slots, hasDisk := engine.Slots.(*slot.Disk)
	primary, hasESP := engine.Boot.(*boot.Partition)
	program := filepath.Join("/", d.root, images.LoaderPath)
	if !hasDisk || !hasESP {
		return nil
	}
	table, err := disk.Read(slots.Device, slots.Device.Size())
	if err != nil {
		return err
	}
	a, hasA := table.Find(disk.ESPA)
	b, hasB := table.Find(disk.ESPB)
	if !hasA || !hasB {
		return errors.New("the disk does not have two EFI system partitions")
	}
	rescue := &boot.Partition{Device: partition(d.boot.Disk, b.Number), Dir: "/run/roost/esp-b", Log: d.log}
	engine.Rescue = rescue
	engine.Loaders = &updater.Loaders{
		Primary:  &loader.Device{Partition: primary, Extent: loader.Extent{Partition: a, Sector: table.SectorSize}},
		Rescue:   &loader.Device{Partition: rescue, Extent: loader.Extent{Partition: b, Sector: table.SectorSize}},
		Firmware: variables(d.root, d.boot),
		Program:  func() ([]byte, error) { return os.ReadFile(program) },
	}
	return nil
}

// bootLoader adds the agent for this host's boot loader to its reports, updates and restarts, and returns its loop.
func (d *daemon) bootLoader(
	a *api.Assignment, p *parts, reports *host.Agent, restarts *host.Restarts, addons *software.AddonAgent,
) func(context.Context) error {
	if p.engine.Loaders == nil {
		return func(context.Context) error { return nil }
	}
	agent := &software.LoaderAgent{
		Engine: p.engine, Decided: addons.Decided, Restart: p.host.Restart, Resume: d.locks.EndMove,
		Await: func(ctx context.Context, since time.Time, wanted func() bool) error {
			if err := restarts.Await(ctx, since, wanted); err != nil || !restarts.Held() {
				return err
			}
			return host.ErrWithdrawn // the shutdown of the site ends this boot
		},
		Reconcile: d.faults.Reconcile, Host: a.Host, Name: a.Name, Log: d.log,
	}
	reports.Parts = append(reports.Parts, agent)
	restarts.Reboot = addons.Before(agent.Before(restarts.Reboot)) // a change of add-ons gets the boot first
	onTrial := d.locks.OnTrial
	d.locks.OnTrial = func() bool { return onTrial() || agent.MayRestart() }
	return agent.Run
}
