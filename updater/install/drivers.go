package install

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// ErrNoDriver says that the release would not find its disk when the machine starts.
var ErrNoDriver = errors.New("the release could not start from this disk")

// reachable fails when the disk hangs on a driver that the release does not have as it starts. This system may have
// more drivers than that: it loads them from its whole root image, the initrd has a choice of them. sys is where sysfs
// is mounted; drivers are those of the release, none when it does not tell. What sysfs does not know, as a file in the
// place of a disk, passes.
func reachable(sys, disk string, drivers []string) error {
	if len(drivers) == 0 {
		return nil
	}
	device, err := filepath.EvalSymlinks(filepath.Join(sys, "class/block", filepath.Base(disk)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot find the drivers of %s: %w", disk, err)
	}
	var missing []string
	for _, start := range append(controllers(device), device) {
		for dir := start; len(dir) > len(sys); dir = filepath.Dir(dir) {
			if name := moduleOf(sys, dir); name != "" && !slices.Contains(drivers, name) &&
				!slices.Contains(missing, name) {
				missing = append(missing, name)
			}
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf(
		"%w: its initrd has no driver %s; choose another disk, or keep the driver in kernel.initrdModules of the recipe and build the release again",
		ErrNoDriver,
		strings.Join(missing, ", "),
	)
}

// controllers returns the controllers of an NVMe disk that may have several: such a disk hangs on none of them, but on
// a virtual device that has links to them.
func controllers(disk string) (found []string) {
	links, err := filepath.Glob(filepath.Join(filepath.Dir(disk), "nvme*"))
	if err != nil || !strings.Contains(disk, "/nvme-subsystem/") {
		return nil
	}
	for _, link := range links {
		if controller, err := filepath.EvalSymlinks(link); err == nil {
			found = append(found, controller)
		}
	}
	return found
}

// moduleOf returns the name of the module that drives a device; empty when none does or the driver is part of the
// kernel.
func moduleOf(sys, device string) string {
	driver, err := filepath.EvalSymlinks(filepath.Join(device, "driver"))
	if err != nil {
		return ""
	}
	module, err := filepath.EvalSymlinks(filepath.Join(driver, "module"))
	name := filepath.Base(module)
	if err != nil {
		if filepath.Base(driver) != "mmcblk" {
			// of eMMC and SD cards: the one driver of disks that does not name its module
			return ""
		}
		name = "mmc_block"
	}
	if _, err := os.Stat(filepath.Join(sys, "module", name, "initstate")); err != nil {
		return "" // only what was loaded has a state
	}
	return name
}
