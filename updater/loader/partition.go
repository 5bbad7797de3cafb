package loader

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strings"

	"roost/images/disk"
	"roost/images/disk/esp"
	"roost/updater/boot"
)

// Partition is one of a host's two EFI system partitions. *Device implements it.
type Partition interface {
	Use(context.Context, func(boot.ESP) error) error
	Format([]esp.File) error
	Option() boot.Option // the option comes without a description and a path
}

// Extent is the location of an EFI system partition.
type Extent struct {
	disk.Partition
	Sector int // logical sector size of the disk
}

// Option returns the firmware's address of the partition.
func (x Extent) Option() boot.Option {
	sector := uint64(x.Sector)
	return boot.Option{Number: uint32(x.Number), Start: uint64(x.Offset) / sector, Size: uint64(x.Size) / sector,
		Partition: x.UUID.String()}
}

// FormatAt replaces the file system of the partition, which begins at offset in d. The old boot sector and its backup
// are erased first, and the new ones are written last.
func (x Extent) FormatAt(d esp.Device, offset int64, files []esp.File) error {
	_, err := d.WriteAt(make([]byte, 8*x.Sector), offset)
	if err = errors.Join(err, d.Sync()); err != nil {
		return fmt.Errorf("cannot erase %s: %w", x.Name, err)
	}
	volume := esp.Volume{
		Label: strings.ToUpper(x.Name), Serial: binary.LittleEndian.Uint32(x.UUID[:]), Sector: x.Sector,
	}
	return esp.Format(d, offset, x.Size, volume, files)
}

// Device is an EFI system partition of the running host.
type Device struct {
	*boot.Partition
	Extent
}

// Format replaces the file system. It writes through the partition's node, whose page cache the next mount uses.
func (d *Device) Format(files []esp.File) error {
	return d.Raw(func(f *os.File) error { return d.FormatAt(f, 0, files) })
}
