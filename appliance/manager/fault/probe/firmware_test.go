package probe

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestMissingFirmware(t *testing.T) {
	h := newHost(t, map[string]string{
		"proc/sys/kernel/random/boot_id": "1",
		"usr/lib/roost/modules.firmware": "ccp amd/sev.sbin\nice ice.pkg\nr8152 rtl.fw\n",
	})
	bind := func(device, driver string) {
		dir := "sys/bus/pci/devices/" + device
		h.set(map[string]string{dir + "/vendor": "0x1"})
		link := filepath.Join(h.Root, dir, "driver")
		os.Remove(link)
		if err := os.Symlink("../../drivers/"+driver, link); err != nil {
			t.Fatal(err)
		}
	}
	var kernel log
	fail := func(device, file string) {
		kernel.say(device + ": Direct firmware load for " + file + " failed with error -2")
	}
	check := (&kernelProbe{probes: h.Probes, messages: kernel.read}).check

	bind("0000:01:00.0", "cxgb4")
	fail("cxgb4 0000:01:00.0", "cxgb4/t5-config.txt")
	fail("platform regulatory.0", "regulatory.db")
	kernel.say("ccp 0000:02:00.1: firmware: failed to load amd/sev.sbin (-2)")
	h.want("optional files", h.after(0, check))

	for _, port := range []string{"0000:03:00.0", "0000:03:00.1"} {
		bind(port, "ice")
		fail("ice "+port, "ice.pkg")
	}
	fail("r8152 2-1:1.0", "rtl.fw")
	h.set(map[string]string{"sys/bus/pci/devices/0000:04:00.0/vendor": "0x1"})
	fail("vendor 0000:04:00.0", "undeclared.bin")
	alarm := func(driver, what string) string {
		return "minor firmware-missing device/" + driver + ": worker-0: the driver " + driver +
			" cannot load the firmware " + what
	}
	ice := alarm("ice", "ice.pkg for 0000:03:00.0")
	usb := alarm("r8152", "rtl.fw for 2-1:1.0")
	h.want("required files", h.after(time.Minute, check), ice, usb, alarm("vendor", "undeclared.bin for 0000:04:00.0"))

	bind("0000:04:00.0", "vfio-pci")
	bind("0000:03:00.0", "vfio-pci")
	h.save("test", h.past)
	h.past = h.load("test")
	kernel = log{}
	h.want("after passthrough and a restart of the daemon", h.after(time.Minute, check),
		alarm("ice", "ice.pkg for 0000:03:00.1"), usb)

	h.set(map[string]string{"proc/sys/kernel/random/boot_id": "2"})
	h.past = h.load("test")
	h.want("the next boot", h.after(time.Minute, check))
}
