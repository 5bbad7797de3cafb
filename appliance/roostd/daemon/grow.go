package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"roost/appliance/linux"
	"roost/appliance/manager/host/encryption"
	"roost/images/disk"
	"roost/updater/luks"
	"roost/updater/slot"
)

// Grow extends the state partition and its file system to the end of the disk. A virtual disk may have grown, or an
// image may have been copied to a larger disk. Grow is idempotent and resumes after an interruption: one copy of the
// partition table is always intact, the kernel is notified of the new size, and a mounted ext4 grows under its
// journal.
//
// It runs before the daemon, the only other writer of the partition table.
func Grow(ctx context.Context, root string, log *slog.Logger) error {
	machine := linux.Machine{Root: root}
	boot, err := machine.Boot()
	if err != nil {
		return err
	}
	if boot.Origin != "disk" {
		return nil // the state is in memory
	}
	device, closer, err := slot.OpenDevice(filepath.Join(root, boot.Disk))
	if err != nil {
		return err
	}
	err = grow(ctx, machine, boot.Disk, device, log)
	return errors.Join(err, closer.Close())
}

func grow(ctx context.Context, machine linux.Machine, path string, device slot.Device, log *slog.Logger) error {
	table, err := disk.Read(device, device.Size())
	if err != nil {
		return fmt.Errorf("cannot grow the state partition: %w", err)
	}
	if table.ExtendState(device.Size()) {
		if err := table.Write(device, device.Size()); err != nil {
			return fmt.Errorf("cannot grow the state partition: %w", err)
		}
		log.Info("the disk grew; extending the state partition", "disk", path)
	}
	state, ok := table.Find(disk.State)
	if !ok {
		return fmt.Errorf("cannot grow the state partition: %s has none", path)
	}
	if err := machine.ResizePartition(path, state.Number, state.Offset, state.Size); err != nil {
		return err
	}
	node := partition(path, state.Number)
	if linux.Exists(filepath.Join(machine.Root, luks.Mapped)) {
		key, err := encryption.Key(linux.ReadOnly(filepath.Join(machine.Root, linux.StateDir)).Read)
		if err == nil {
			err = luks.Volume{Device: node}.Grow(ctx, key)
		}
		if err != nil {
			return fmt.Errorf("cannot grow the state partition: %w", err)
		}
		node = luks.Mapped
	}
	grown, err := machine.GrowExt4(ctx, node, state.Size-disk.StateTail)
	if err == nil && grown {
		log.Info("the state file system grew", "bytes", state.Size-disk.StateTail)
	}
	return err
}
