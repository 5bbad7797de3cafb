package probe

import (
	"context"
	"errors"
	"os"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// slotLook looks at the running slot: the kernel compares each block that it reads with its signed hash.
func slotLook(control string) func(context.Context, *finds) {
	return func(_ context.Context, f *finds) {
		status, err := mapperStatus(control, "root")
		if err == nil && isDamaged(status) {
			f.add("slot-damaged", "slot/running", "the system slot that runs no longer holds exactly what was signed")
		}
	}
}

// isDamaged reads the state of a verity target: V or C (Linux: Documentation/admin-guide/device-mapper/verity.rst).
func isDamaged(status string) bool { return strings.HasPrefix(status, "C") }

// mapperStatus asks the device mapper for the state of a device of one target (linux/dm-ioctl.h).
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
