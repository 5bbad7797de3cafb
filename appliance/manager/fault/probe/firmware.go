package probe

import (
	"fmt"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
)

// firmwareFailure matches the warning of _request_firmware in drivers/base/firmware_loader/main.c, which a driver
// suppresses for an optional file. Debian's own "firmware: failed to load" is logged for optional files too.
var firmwareFailure = regexp.MustCompile(`^(\S+) (\S+): Direct firmware load for (.+) failed with error -\d+$`)

const (
	// firmwareKey, followed by "DRIVER DEVICE FILE", is the key of a failed request in history.Counts, which lasts
	// until the next boot. The value is 1 if a module declares the file.
	firmwareKey = "firmware "
	maxCounts   = 128
)

// firmwareFailed records a failed request for a firmware file.
func (f *result) firmwareFailed(t tree, driver, device, file string) {
	key := firmwareKey + driver + " " + device + " " + file
	if _, known := f.Counts[key]; known || len(f.Counts) >= maxCounts {
		return
	}
	f.Counts[key] = 0
	f.changed = true
	index := t.text("usr/lib/roost/modules.firmware") // see builder/firmware.Index
	for line := range strings.Lines(index) {
		if _, name, _ := strings.Cut(strings.TrimSpace(line), " "); name == file {
			f.Counts[key] = 1
		}
	}
}

// missingFirmware reports the failed requests of this boot, with one condition for each driver.
func (f *result) missingFirmware(t tree) {
	reported := map[string]bool{}
	for _, key := range slices.Sorted(maps.Keys(f.Counts)) {
		request, ok := strings.CutPrefix(key, firmwareKey)
		driver, request, _ := strings.Cut(request, " ")
		device, file, _ := strings.Cut(request, " ")
		if ok && !reported[driver] && t.needsFirmware(driver, device, f.Counts[key] == 1) {
			reported[driver] = true
			f.add("firmware-missing", part("device/"+sanitize(driver)),
				fmt.Sprintf("the driver %s cannot load the firmware %s for %s", driver, file, device))
		}
	}
}

// needsFirmware reports whether a failed request affects a device. Some drivers try optional files without suppressing
// the warning, so an undeclared file counts only if the driver has given up the device. A device that has another
// driver by now, such as vfio-pci, is not affected.
func (t tree) needsFirmware(driver, device string, declared bool) bool {
	bound, err := os.Readlink(t.path("sys/bus/pci/devices", device, "driver"))
	if err != nil {
		return declared || t.exists("sys/bus/pci/devices", device)
	}
	return declared && path.Base(bound) == driver
}
