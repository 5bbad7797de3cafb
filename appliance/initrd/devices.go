package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// loadDrivers loads pstore first, so that a crash leaves a record, and arms the watchdog, so that a driver that hangs
// does not hold up a trial boot forever. It then loads a driver for every device, and the modules needed to open the
// root. A failing device driver only causes a warning, because the device may not be needed.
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
	m.modules = index
	m.matched = map[string]bool{}
	for _, name := range []string{"efi_pstore", "efivarfs"} {
		if err := index.load(name); err != nil {
			m.con.warn("%v", err)
		}
	}
	if err := mountVariables(); err != nil {
		return err
	}
	m.loadMatching(index.providesWatchdog)
	m.con.watchdog = startWatchdog(m.con, index.load)
	clear(m.matched)
	_ = m.con.watchdog.during(func() error { // a RAID controller may take minutes
		m.loadForDevices()
		return nil
	})
	for _, name := range []string{"dm_mod", "dm_verity", "erofs", "overlay", "ext4"} {
		if err := index.load(name); err != nil {
			return err
		}
	}
	return nil
}

// loadForDevices loads the drivers that the boot may need.
func (m *machine) loadForDevices() {
	m.loadMatching(func(name string) bool { return name != bmcDriver && (m.network || !m.modules.isNetwork(name)) })
}

// loadMatching loads the wanted drivers until no new device appears: a bus driver may bring devices that need drivers.
func (m *machine) loadMatching(wanted func(module string) bool) {
	for {
		fresh := false
		for _, alias := range deviceAliases("/sys") {
			if m.matched[alias] {
				continue
			}
			m.matched[alias] = true
			fresh = true
			for _, name := range m.modules.match(alias) {
				if !wanted(name) {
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

// isNetwork reports whether a module is a NIC driver. Unless the boot needs the network, the installed system loads
// these drivers, with the module options of the host's configuration.
func (x *moduleIndex) isNetwork(name string) bool {
	return strings.HasPrefix(x.files[canonical(name)], "kernel/drivers/net/")
}

// providesWatchdog reports whether a module drives a watchdog or its parent device, as lpc_ich and i2c_i801 do.
func (x *moduleIndex) providesWatchdog(name string) bool {
	subsystem, _, _ := strings.Cut(strings.TrimPrefix(x.files[canonical(name)], "kernel/drivers/"), "/")
	return subsystem == "watchdog" || subsystem == "mfd" || subsystem == "i2c"
}

// deviceAliases returns the modaliases of all bus devices and of the mainboard, from their uevent files in sysfs. The
// modalias file is not enough, because some buses, such as that of eMMC and SD cards, do not have it. Drivers bind
// only to devices on buses, so walking /sys/devices would read thousands of directories needlessly.
func deviceAliases(sysfs string) []string {
	devices, _ := filepath.Glob(filepath.Join(sysfs, "bus/*/devices/*")) // the pattern is valid
	var aliases []string
	for _, device := range append(devices, filepath.Join(sysfs, "class/dmi/id")) {
		b, err := os.ReadFile(filepath.Join(device, "uevent"))
		if err != nil {
			continue // the device may have been removed
		}
		for line := range strings.Lines(string(b)) {
			if alias, ok := strings.CutPrefix(strings.TrimSpace(line), "MODALIAS="); ok {
				aliases = append(aliases, alias)
			}
		}
	}
	return aliases
}
