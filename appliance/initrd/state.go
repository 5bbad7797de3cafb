package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"roost/images/disk"
	"roost/updater/erase"
	"roost/updater/luks"
)

// mountState mounts the state partition on /var. A machine without one, or whose partition is sealed or about to be
// erased, gets a tmpfs.
func (m *machine) mountState() error {
	device, err := m.openState()
	if err == nil && device != "" {
		device, err = m.mountPartition(device)
	}
	if err != nil {
		return err
	}
	if device != "" {
		m.stateFull = m.converting || m.stateFull && ext4Fills(sysroot+device, m.root.stateSize-disk.StateTail)
		return nil
	}
	m.stateFull = true
	err = unix.Mount("tmpfs", sysroot+"/var", "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=0755,size=25%")
	if err != nil {
		return fmt.Errorf("cannot mount tmpfs on /var: %v", err)
	}
	return nil
}

// openState returns the device with the file system of the state, or "" if there is none to mount.
func (m *machine) openState() (device string, err error) {
	m.record.State = m.root.state
	_, m.record.Reset = erase.Begun(sysroot + m.root.state)
	if m.root.state == "" || m.record.Reset {
		return "", m.duringPhase(func() {})
	}
	fresh, _ := isFresh(sysroot + m.root.state)
	if !fresh {
		if err := m.volume().UndoBeginning(); err != nil {
			return "", fmt.Errorf("cannot restore the state partition after a power cut: %v", err)
		}
	}
	if encrypted, err := m.volume().Encrypted(); fresh || !encrypted {
		return m.root.state, errors.Join(err, m.duringPhase(func() {}))
	}
	if err := m.openEncrypted(); err != nil || m.record.Sealed != "" {
		return "", err
	}
	m.con.step("opened the encrypted state partition")
	return luks.Mapped, nil
}

// mountPartition mounts the state, and carries out the requests in it that need it unmounted. It returns the device
// that is mounted then, or "".
func (m *machine) mountPartition(device string) (string, error) {
	if err := m.prepareState(device); err != nil {
		return "", err
	}
	if err := mountVar(device); err != nil {
		return "", err
	}
	const requests = sysroot + "/var/lib/roost/"
	if request, err := os.ReadFile(requests + erase.RequestFile); err == nil {
		m.record.Reset = true
		err := errors.Join(os.WriteFile(sysroot+erase.Request, request, 0o600), unix.Unmount(sysroot+"/var", 0))
		if err == nil && device == luks.Mapped {
			err = m.volume().Close(context.Background())
		}
		return "", err
	}
	if _, err := os.Stat(requests + luks.RequestFile); err != nil || device == luks.Mapped || m.started.ReleaseTrial() {
		return device, nil
	}
	if err := unix.Unmount(sysroot+"/var", 0); err != nil {
		return "", fmt.Errorf("cannot unmount the state partition: %v", err)
	}
	device, err := m.beginConversion()
	if err != nil {
		return "", err
	}
	return device, mountVar(device)
}

func mountVar(device string) error {
	// The kernel records the mount source as given, and resize2fs finds the mount by the device's final path.
	err := errors.Join(os.MkdirAll(filepath.Dir(device), 0o755), os.Symlink(sysroot+device, device))
	if err == nil || errors.Is(err, os.ErrExist) {
		err = unix.Mount(device, sysroot+"/var", "ext4", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOATIME, "commit=5")
	}
	if err != nil {
		return fmt.Errorf("cannot mount the state partition %s: %v", device, err)
	}
	return nil
}
