package lab

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"roost/appliance/component/volume/local"
)

// A container has unused loop devices for the volumes of pods: one for each volume, and another for a raw block volume.
// The kernel cannot reserve a loop device, but it hands out the lowest free one, so these have high numbers.
const (
	spareLoops = 16
	firstSpare = 1000
)

// spares are the loop devices that were created for a running container.
type spares struct {
	Boot    string `json:"boot"` // boot ID of the host; after a reboot the numbers may belong to another container
	Numbers []int  `json:"numbers"`
}

func (m *Machine) sparesPath() string { return filepath.Join(m.dir, "loops.json") }

func hostBoot() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // empty without procfs, which containers need anyway
	return string(id)
}

// readSpares returns the numbers of the container's spare loop devices.
func (m *Machine) readSpares() []int {
	var s spares
	if b, err := os.ReadFile(m.sparesPath()); err != nil || json.Unmarshal(b, &s) != nil || s.Boot != hostBoot() {
		return nil
	}
	return s.Numbers
}

// addSpares creates the container's spare loop devices. A host without loop devices has none to give.
func (m *Machine) addSpares() error {
	if err := m.removeSpares(); err != nil || !exists(loopControl) {
		return err
	}
	s := spares{Boot: hostBoot()}
	var failure error
	for n := firstSpare; len(s.Numbers) < spareLoops && failure == nil; n++ {
		if _, err := controlLoops(unix.LOOP_CTL_ADD, n); err == nil {
			s.Numbers = append(s.Numbers, n)
		} else if !errors.Is(err, unix.EEXIST) {
			failure = fmt.Errorf("cannot create loop devices for %s: %v", m.Name, err)
		}
	}
	b, err := json.Marshal(s)
	return errors.Join(failure, err, os.WriteFile(m.sparesPath(), b, 0o600))
}

// clearSpares detaches what a stopped container has left on its spare loop devices. Those of volumes detach themselves,
// but the kubelet attaches a second one to each raw block volume, which keeps both.
func (m *Machine) clearSpares() {
	for _, n := range m.readSpares() {
		device, err := os.Open(fmt.Sprintf("/dev/loop%d", n))
		if err != nil {
			continue // it was removed
		}
		// Only a device on a device, or that of a raw local volume: others belong to a program of the host that found
		// no other.
		if info, err := unix.IoctlLoopGetStatus64(int(device.Fd())); err == nil &&
			(info.Rdevice != 0 || bytes.HasPrefix(info.File_name[:], []byte(local.Driver))) {
			_ = unix.IoctlSetInt(int(device.Fd()), unix.LOOP_CLR_FD, 0) // it fails if the device is detached already
		}
		device.Close()
	}
}

// removeSpares removes the spare loop devices of a stopped container.
func (m *Machine) removeSpares() error {
	m.clearSpares()
	numbers := m.readSpares()
	if err := os.RemoveAll(m.sparesPath()); err != nil { // first, because another container may take a number at once
		return err
	}
	var removals sync.WaitGroup
	for _, n := range numbers {
		// Each removal waits for the kernel. A device that the host is using stays.
		removals.Go(func() { _, _ = controlLoops(unix.LOOP_CTL_REMOVE, n) })
	}
	removals.Wait()
	return nil
}

const loopControl = "/dev/loop-control"

// controlLoops sends a request to the loop driver (loop(4)), and returns the number of a device.
func controlLoops(request uintptr, number int) (int, error) {
	control, err := os.OpenFile(loopControl, os.O_RDWR, 0)
	if err != nil {
		return 0, err
	}
	defer control.Close()
	result, _, errno := unix.Syscall(unix.SYS_IOCTL, control.Fd(), request, uintptr(number))
	if errno != 0 {
		return 0, errno
	}
	return int(result), nil
}

// freeLoop returns the number of a free loop device that is not a container's spare.
func freeLoop() (int, error) {
	number, err := controlLoops(unix.LOOP_CTL_GET_FREE, 0)
	if err == nil && number >= firstSpare {
		return controlLoops(unix.LOOP_CTL_ADD, -1) // the lowest number that has no device
	}
	return number, err
}
