package daemon

import (
	"cmp"
	"context"
	"io"
	"path/filepath"
	"strconv"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/ceph"
	"roost/appliance/control"
	"roost/appliance/linux"
	"roost/appliance/linux/egress"
	"roost/appliance/manager/config"
	"roost/appliance/manager/software"
	"roost/appliance/spec"
	"roost/images"
	"roost/updater"
	"roost/updater/boot"
	"roost/updater/labdisk"
	"roost/updater/slot"
)

// openDisk opens the slots and the EFI system partition of the boot disk for the update engine.
func (d *daemon) openDisk() (updater.Slots, updater.Boot, io.Closer, error) {
	if d.boot.Contained() {
		slots := labdisk.Open(d.root)
		return slots, slots, slots, nil
	}
	device, closer, err := slot.OpenDevice(d.boot.Disk)
	if err != nil {
		return nil, nil, nil, err
	}
	// Updates use the first partition, even after a boot from the rescue partition.
	esp := &boot.Partition{Device: partition(d.boot.Disk, 1), Dir: "/run/roost/esp", Log: d.log}
	updates := d.watchdog.Part("updates")
	return &slot.Disk{Device: device, Progress: func(int64, int64) { updates(linux.UpdateLimit) }}, esp, closer, nil
}

// openEngine creates this machine's update engine.
func openEngine(
	d *daemon, slots updater.Slots, esp updater.Boot, fetcher updater.Fetcher, gates updater.Gates,
) (*updater.Updater, *software.Host, error) {
	store, err := openSnapshots(d.root, d.boot, d.state, d.log)
	if err != nil {
		return nil, nil, err
	}
	host := &software.Host{
		Machine:  d.machine,
		RootHash: d.boot.RootHash,
		Vars:     variables(d.root, d.boot),
		State:    d.state,
		Kept:     readSnapshotTime(d.root),
	}
	first, err := d.gatesOf(updater.State{})
	if err != nil { // an update must remain possible
		d.log.Warn("cannot read the health gates of the first release", "error", err)
	}
	return &updater.Updater{
		Journal: d.state, Fetcher: fetcher, Slots: slots, Gates: gates, Log: d.log, Now: time.Now,
		Pause: 5 * time.Second, Expect: d.watchdog.Part("updates"),
		Boot: esp, Host: host, Snapshots: store, FirstGates: first,
		Deltas: filepath.Join("/", d.root, linux.StateDir, "deltas"), Uplink: d.checkUplink,
	}, host, nil
}

// checkUplink connects to the hub, if this host is a controller of a site that has one.
func (d *daemon) checkUplink(ctx context.Context, trial bool) (checked bool, err error) {
	policy := &egress.Policy{Root: d.root, Config: func() (*spec.Config, error) {
		return config.Committed(d.state.Read)
	}}
	return control.CheckUplink(ctx, filepath.Join("/", d.root, linux.ControlDir), policy, trial)
}

// restrictReleases makes the update engine refuse and retire releases that are no longer supported, or cannot run with
// the components' data.
func (d *daemon) restrictReleases(p *parts, components *component.Agent) error {
	image, err := linux.ImageComponents(d.root)
	if err != nil {
		return err
	}
	own := images.Declare(image)
	p.engine.Declaration = own
	p.updates.Declaration = own
	accept := software.Accept(own, components.Status, d.services.Placement)
	p.engine.Accept = func(release *images.Declaration, rollback bool) error {
		for _, c := range components.Components {
			if storage, ok := c.(*ceph.Agent); ok {
				return cmp.Or(accept(release, rollback), storage.CheckRelease(release))
			}
		}
		return accept(release, rollback)
	}
	p.engine.SkipsRelease = func() bool { return control.SkipsRelease(d.root) }
	p.updates.Retire = func(ctx context.Context) error { return p.engine.Retire(ctx, d.boot.RootHash) }
	return nil
}

// variables returns the firmware's EFI variables.
func variables(root string, started *linux.Boot) boot.Variables {
	if started.Contained() {
		return labdisk.Open(root).Variables()
	}
	return boot.Variables{Dir: filepath.Join("/", root, boot.EFIVars)}
}

// partition returns the kernel's name for a partition. If the disk's name ends in a digit, a p precedes the number.
func partition(disk string, n int) string {
	if last := disk[len(disk)-1:]; last >= "0" && last <= "9" {
		disk += "p"
	}
	return disk + strconv.Itoa(n)
}

// RunningSlot returns the ID of the slot that holds the given root image, or "" if there is none.
func RunningSlot(slots updater.Slots, rootHash string) string {
	list, err := slots.Slots()
	if err != nil {
		return ""
	}
	for _, s := range list {
		if s.RootHash == rootHash {
			return string(s.ID)
		}
	}
	return ""
}
