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

// ErrNoDriver means that the release could not find its disk at boot.
var ErrNoDriver = errors.New("the release could not start from this disk")

// reachable returns an error if the disk needs a driver that the release does not have at boot. The running system may
// have more drivers, because it loads them from its root image, while the initrd has only a subset. sys is the mount
// point of sysfs. drivers lists the release's drivers, and is empty if the release does not declare them. A disk that
// is not in sysfs, such as an image file, passes.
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
	missing := missingDrivers(sys, append(controllers(device), device), drivers)
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf("%w: its initrd has no driver %s; choose another disk, or keep the driver in kernel.initrdModules of the recipe and build the release again",
		ErrNoDriver, strings.Join(missing, ", "))
}

// CheckTPM returns an error if the TPM of the machine below root, or its bus, needs a driver that a release does not
// have at boot. drivers lists the release's drivers, and is empty if it does not declare them.
func CheckTPM(root string, drivers []string) error {
	sys := filepath.Join("/", root, "sys")
	device, err := filepath.EvalSymlinks(filepath.Join(sys, "class/tpm/tpm0"))
	if len(drivers) == 0 || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot find the drivers of the TPM: %w", err)
	}
	if missing := missingDrivers(sys, []string{device}, drivers); len(missing) > 0 {
		return fmt.Errorf("the release's initrd has no driver %s for the TPM; keep it in kernel.initrdModules of the "+
			"recipe", strings.Join(missing, ", "))
	}
	return nil
}

// missingDrivers returns the modules of devices and of their parents that are not in drivers.
func missingDrivers(sys string, devices, drivers []string) (missing []string) {
	for _, start := range devices {
		for dir := start; len(dir) > len(sys); dir = filepath.Dir(dir) {
			if name := moduleOf(sys, dir); name != "" && !slices.Contains(drivers, name) &&
				!slices.Contains(missing, name) {
				missing = append(missing, name)
			}
		}
	}
	return missing
}

// controllers returns the controllers of a multipath-capable NVMe disk. The parent of such a disk is a virtual
// subsystem device with links to them.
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

// moduleOf returns the name of the module that drives a device, or "" if it has no driver or a built-in one.
func moduleOf(sys, device string) string {
	driver, err := filepath.EvalSymlinks(filepath.Join(device, "driver"))
	if err != nil {
		return ""
	}
	module, err := filepath.EvalSymlinks(filepath.Join(driver, "module"))
	name := filepath.Base(module)
	if err != nil {
		if filepath.Base(driver) != "mmcblk" {
			// mmcblk (eMMC and SD cards) is the only disk driver that has no module link.
			return ""
		}
		name = "mmc_block"
	}
	if _, err := os.Stat(filepath.Join(sys, "module", name, "initstate")); err != nil {
		return "" // only loadable modules have an initstate
	}
	return name
}
