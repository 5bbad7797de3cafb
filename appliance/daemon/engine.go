package daemon

import (
	"io"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"roost/appliance/linux"
	"roost/appliance/software"
	"roost/updater"
	"roost/updater/boot"
	"roost/updater/labdisk"
	"roost/updater/slot"
)

// openDisk opens what the update engine works on: the slots and the EFI system partition of the disk that this machine
// started from.
func (d *daemon) openDisk() (updater.Slots, updater.Boot, io.Closer, error) {
	if d.boot.Contained() {
		slots := labdisk.Open(d.root)
		return slots, slots, slots, nil
	}
	device, closer, err := slot.OpenDevice(d.boot.Disk)
	if err != nil {
		return nil, nil, nil, err
	}
	esp := &boot.Partition{
		Device: bootPartition(variables(d.root, d.boot), d.boot.Disk), Dir: "/run/roost/esp", Log: d.log,
	}
	updates := d.watchdog.Part("updates")
	return &slot.Disk{Device: device, Progress: func(int64, int64) { updates(linux.UpdateLimit) }}, esp, closer, nil
}

// openEngine makes the update engine of this machine.
func openEngine(
	d *daemon, slots updater.Slots, esp updater.Boot, fetcher updater.Fetcher, gates updater.Gates,
) (*updater.Updater, *software.Host, error) {
	store, err := keptState(d.root, d.boot, d.state, d.log)
	if err != nil {
		return nil, nil, err
	}
	host := &software.Host{
		Machine:  d.machine,
		RootHash: d.boot.RootHash,
		Vars:     variables(d.root, d.boot),
		State:    d.state,
		Kept:     keptFor(d.root),
	}
	return &updater.Updater{
		Journal: d.state, Fetcher: fetcher, Slots: slots, Gates: gates, Log: d.log, Now: time.Now,
		Pause: 5 * time.Second, Expect: d.watchdog.Part("updates"),
		Boot: esp, Host: host, Kept: store,
	}, host, nil
}

// variables are those of the firmware that started this machine.
func variables(root string, started *linux.Boot) boot.Variables {
	if started.Contained() {
		return labdisk.Open(root).Variables()
	}
	return boot.Variables{Dir: filepath.Join("/", root, boot.EFIVars)}
}

// bootPartition is the EFI system partition that the firmware started us from, or, where it does not say, the first of
// the disk.
func bootPartition(vars boot.Variables, disk string) string {
	if started, err := vars.Started(); err == nil && started.Partition != "" {
		path := "/dev/disk/by-partuuid/" + started.Partition
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	return partition(disk, 1)
}

// partition names a partition of a disk as the kernel does: a disk whose name ends in a digit gets a p between.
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
