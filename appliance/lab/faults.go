package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

// SetDiskWarning sets the critical warning of a VM's NVMe disk (NVM Express Base Specification 2.0, section 5.16.1.3).
// 0 clears it.
func (m *Machine) SetDiskWarning(ctx context.Context, bits uint8) error {
	var commands []qmpCommand
	for _, controller := range []string{"path0", "path1"} {
		commands = append(commands, qmpCommand{"qom-set", map[string]any{
			"path": "/machine/peripheral/" + controller, "property": "smart_critical_warning", "value": bits,
		}})
	}
	return vm{m}.control(ctx, commands...)
}

// SetCarrier sets the link state of a VM's n-th extra NIC, or of its first NIC if n is 0.
func (m *Machine) SetCarrier(ctx context.Context, n int, up bool) error {
	return vm{m}.control(ctx, qmpCommand{"set_link", map[string]any{"name": fmt.Sprint("card", n), "up": up}})
}

// LimitState gives a container that has not run yet a tmpfs of size bytes as /var, so that a test can fill it without
// filling the host's disk.
func (m *Machine) LimitState(size int64) error {
	if err := unix.Mount("tmpfs", m.statePath(), "tmpfs", 0, fmt.Sprint("mode=0755,size=", size)); err != nil {
		return fmt.Errorf("cannot limit /var of %s: %v", m.Name, err)
	}
	return nil
}

// releaseState unmounts the media, and undoes LimitState if it was called.
func (m *Machine) releaseState() error {
	if err := m.eachMedium(medium.unmount); err != nil {
		return err
	}
	err := unix.Unmount(m.statePath(), unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
	if err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("cannot unmount /var of %s: %v", m.Name, err)
	}
	return nil
}

// Path returns the host's path of a file in a container. It is valid until the container restarts.
func (m *Machine) Path(name string) string {
	return filepath.Join("/proc", strconv.Itoa(m.initPID()), "root", name)
}
