package secureboot

import (
	"context"
	"errors"
	"fmt"
	"os"

	"roost/images"
	"roost/updater/boot"
)

// Machine is the firmware and the EFI system partitions of the running host.
type Machine struct {
	Variables boot.Variables
	Primary   *boot.Partition
	Rescue    *boot.Partition // may be nil
}

// Keys returns the firmware's keys.
func (m *Machine) Keys() (Keys, error) { return Read(m.Variables) }

// Append writes a key update.
func (m *Machine) Append(u images.KeyUpdate) error { return m.Variables.AppendKeys(u.Variable, u.Data) }

// Files mounts the partitions, and reads the signers of their files.
func (m *Machine) Files(ctx context.Context) (f Files, err error) {
	err = m.Primary.Use(ctx, func(boot.ESP) (err error) {
		f.Loaders, f.Kernels, err = Scan(os.DirFS(m.Primary.Dir))
		return err
	})
	if err == nil && m.Rescue != nil {
		err = m.Rescue.Use(ctx, func(boot.ESP) error {
			loaders, kernels, err := Scan(os.DirFS(m.Rescue.Dir))
			f.Rescue = distinct(loaders, kernels)
			return err
		})
		if errors.Is(err, boot.ErrUnformatted) {
			err = nil
		}
	}
	if err != nil {
		return Files{}, fmt.Errorf("cannot read the signers of the boot files: %w", err)
	}
	return f, nil
}
