package site

import (
	"context"
	"time"
)

// checkFirmware requests files through the kernel's test driver: two that the image has, and one that a module declares
// and Debian does not have. A VM ignores microcode.
func (s *site) checkFirmware(ctx context.Context) error {
	root, err := s.logIn(ctx, "root", "worker-0")
	if err != nil {
		return err
	}
	defer root.Close()
	request := func(file string) string {
		return "printf %s " + file + " >/sys/devices/virtual/misc/test_firmware/trigger_request"
	}
	for _, script := range []string{
		"! dmesg | grep -e 'Initramfs unpacking failed' -e 'Direct firmware load'",
		"modprobe test_firmware",
		request("intel/ice/ddp/ice.pkg"),
		request("$(modinfo -F firmware qed)"),
	} {
		if err := root.run(ctx, script); err != nil {
			return err
		}
	}
	const missing = "sun/cassini.bin"
	return s.injectFaults(ctx, []siteFault{{
		kind: "firmware-missing", on: "worker-0/device/misc", text: missing, period: 10 * time.Second,
		inject: root.step("! " + request(missing)), lasts: time.Hour,
	}})
}
