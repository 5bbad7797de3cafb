package lab

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
)

// loop is a loop device. The kernel detaches it at its last close, so a crash leaves nothing to clean up.
type loop struct {
	file *os.File // the device
	name string   // stable, below /dev/disk/by-id
}

func attachLoop(path, name string) (loop, error) {
	backing, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return loop{}, fmt.Errorf("cannot make a block device of %s: %v", path, err)
	}
	defer backing.Close()
	for {
		number, err := freeLoop()
		if err != nil {
			return loop{}, fmt.Errorf("cannot make a block device of %s: %v", path, err)
		}
		device, err := os.OpenFile(fmt.Sprintf("/dev/loop%d", number), os.O_RDWR, 0)
		if err != nil {
			return loop{}, fmt.Errorf("cannot make a block device of %s: %v", path, err)
		}
		config := &unix.LoopConfig{Fd: uint32(backing.Fd())}
		config.Info.Flags = unix.LO_FLAGS_AUTOCLEAR
		copy(config.Info.File_name[:len(config.Info.File_name)-1], path)
		err = unix.IoctlLoopConfigure(int(device.Fd()), config)
		if err == nil {
			return loop{file: device, name: name}, nil
		}
		device.Close()
		if !errors.Is(err, unix.EBUSY) { // EBUSY: another process took this device first
			return loop{}, fmt.Errorf("cannot make a block device of %s: %v", path, err)
		}
	}
}

func (d loop) describe(size int64) api.Disk {
	return api.Disk{Path: d.file.Name(), ID: "/dev/disk/by-id/" + d.name, Size: size, Sector: 512, Bus: "loop"}
}
