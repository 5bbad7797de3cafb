package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// loadDrivers loads what keeps evidence of a crash first, then a driver for every device present, then what opening
// the root needs. A device driver that fails is reported and passed over: the device may not matter.
func (m *machine) loadDrivers() error {
	var uts unix.Utsname
	if err := unix.Uname(&uts); err != nil {
		return fmt.Errorf("cannot read the kernel's version: %v", err)
	}
	dir := "/lib/modules/" + unix.ByteSliceToString(uts.Release[:])
	index, err := readModuleIndex(os.DirFS(dir), dir)
	if err != nil {
		return err
	}
	m.modules, m.matched = index, map[string]bool{}
	for _, name := range []string{"efi_pstore", "efivarfs"} {
		if err := index.load(name); err != nil {
			m.con.warn("%v", err)
		}
	}
	if err := mountVariables(); err != nil {
		return err
	}
	m.loadForDevices()
	for _, name := range []string{"dm_mod", "dm_verity", "erofs", "overlay", "ext4"} {
		if err := index.load(name); err != nil {
			return err
		}
	}
	return nil
}

// loadForDevices loads drivers until no new device appears: a bus driver may bring devices that need drivers.
func (m *machine) loadForDevices() {
	for {
		fresh := false
		for _, alias := range deviceAliases("/sys") {
			if m.matched[alias] {
				continue
			}
			m.matched[alias], fresh = true, true
			for _, name := range m.modules.match(alias) {
				if m.modules.isNetwork(name) && !m.network {
					continue
				}
				if err := m.modules.load(name); err != nil {
					m.con.warn("%v", err)
				}
			}
		}
		if !fresh {
			return
		}
	}
}

// isNetwork tells whether a module drives a network card. Such a driver is left to the installed system where the
// network is not asked: some cards take firmware only as their driver starts, and that lies in the root image (Intel's
// E810 stays in its safe mode without).
func (x *moduleIndex) isNetwork(name string) bool {
	return strings.HasPrefix(x.files[canonical(name)], "kernel/drivers/net/")
}

// deviceAliases returns the aliases of the devices on all buses, and that of the mainboard, from their uevent files in
// sysfs. The file modalias is not enough: some buses have none, that of eMMC and SD cards for one. Drivers bind to
// devices on buses only, so a walk of /sys/devices would read thousands of directories for nothing.
func deviceAliases(sysfs string) []string {
	devices, _ := filepath.Glob(filepath.Join(sysfs, "bus/*/devices/*")) // the pattern is valid
	var aliases []string
	for _, device := range append(devices, filepath.Join(sysfs, "class/dmi/id")) {
		b, err := os.ReadFile(filepath.Join(device, "uevent"))
		if err != nil {
			continue // devices come and go
		}
		for line := range strings.Lines(string(b)) {
			if alias, ok := strings.CutPrefix(strings.TrimSpace(line), "MODALIAS="); ok {
				aliases = append(aliases, alias)
			}
		}
	}
	return aliases
}
