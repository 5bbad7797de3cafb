package probe

import (
	"context"
	"errors"
	"os"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// slotCheck returns a check of the running slot. dm-verity verifies every block that is read against its signed hash.
func slotCheck(control string) func(context.Context, *result) {
	return func(_ context.Context, f *result) {
		status, err := mapperStatus(control, "root")
		if err == nil && isDamaged(status) {
			f.add("slot-damaged", "slot/running", "the running slot no longer matches its signed hash")
		}
	}
}

// isDamaged parses the status of a verity target: V (valid) or C (corrupted). See Linux:
// Documentation/admin-guide/device-mapper/verity.rst.
func isDamaged(status string) bool { return strings.HasPrefix(status, "C") }

// mapperStatus returns the status of a device-mapper device that has a single verity target (linux/dm-ioctl.h).
func mapperStatus(control, name string) (string, error) {
	f, err := os.OpenFile(control, os.O_RDWR, 0)
	if err != nil {
		return "", err
	}
	defer f.Close()
	request := &struct {
		header unix.DmIoctl
		spec   unix.DmTargetSpec
		text   [1024]byte
	}{}
	request.header.Version = [3]uint32{4, 0, 0}
	request.header.Data_size = uint32(unsafe.Sizeof(*request))
	request.header.Data_start = uint32(unsafe.Offsetof(request.spec))
	copy(request.header.Name[:len(request.header.Name)-1], name)
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), unix.DM_TABLE_STATUS, uintptr(unsafe.Pointer(request)))
	if errno != 0 {
		return "", errno
	}
	if unix.ByteSliceToString(request.spec.Target_type[:]) != "verity" {
		return "", errors.New("no verity target")
	}
	return unix.ByteSliceToString(request.text[:]), nil
}
