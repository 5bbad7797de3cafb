// Package media creates bootable media from a release: a raw disk image that needs no installer, and an ISO image for
// optical drives and USB sticks.
//
// The media are for trying Roost in a VM, booting from a stick, or uploading to a cloud. A disk image has the same
// partitions, files and slot GUIDs that the installer would write.
//
// Promises: the output is deterministic; a raw disk image is sparse; both boot with Secure Boot enforcing the
// release's keys; nothing is mounted, and root privileges are not needed.
//
// go-diskfs writes the partition tables and ISO 9660 file systems. This package corrects two faults of version 1.9.4
// afterwards: it writes the current local time into ISO images, and its protective MBR overflows beyond 2 TiB and is
// rejected by strict readers. FAT32 volumes are written by package esp, which explains why.
//
// Rejected: xorriso and sgdisk (Roost needs only Go and Linux); Rock Ridge or Joliet names (more timestamps to
// correct, for only four files).
package media

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/diskfs/go-diskfs/partition/gpt"

	"roost/images"
	"roost/images/disk"
	"roost/images/disk/esp"
)

// Parts is the release to write to a medium.
type Parts struct {
	Name         string // recipe name
	Version      images.Version
	Architecture string
	RootHash     string
	Created      time.Time // timestamp of all files

	Loader []byte // signed systemd-boot; on an ISO only if it carries a shim
	UKI    Part
	Root   Part
	Verity Part
}

// mediumSize returns an upper bound of the bytes in [esp.MediumFiles].
func (p Parts) mediumSize() int64 { return p.UKI.Size + 2*int64(len(p.Loader)) }

// Part is a file of the release, as used (uncompressed).
type Part struct {
	Content io.Reader // read once, to its end
	Size    int64     // bytes
}

// WriteDisk truncates f and writes a disk image of size bytes with the release in slot A. Slot B is empty. The state
// partition has disk.FreshMark, so the first boot formats it.
func WriteDisk(f *os.File, size int64, layout disk.Layout, p Parts) error {
	if err := writeDisk(f, size, layout, p); err != nil {
		return fmt.Errorf("cannot create disk image: %w", err)
	}
	return nil
}

func writeDisk(f *os.File, size int64, layout disk.Layout, p Parts) error {
	layout.Architecture = p.Architecture
	table, err := layout.Table(size, 512, []byte("disk of "+p.RootHash))
	if err != nil {
		return err
	}
	root, verity, err := disk.SlotGUIDs(p.RootHash)
	if err != nil {
		return err
	}
	at := map[string]disk.Partition{}
	for i := range table.Partitions {
		part := &table.Partitions[i]
		switch part.Name {
		case disk.RootA:
			part.UUID = root
		case disk.VerityA:
			part.UUID = verity
		}
		at[part.Name] = *part
	}
	if err := errors.Join(f.Truncate(0), f.Truncate(size)); err != nil {
		return err
	}
	name := disk.UKIName(p.Name, string(p.Version)) + ".efi"
	files := esp.Files(p.Architecture, p.Loader, name, p.UKI.Content)
	for _, volume := range []struct {
		name, label string
		files       []esp.File
	}{{disk.ESPA, "ESP-A", files}, {disk.ESPB, "ESP-B", nil}} {
		spec := esp.Volume{Label: volume.label, Serial: serialOf(at[volume.name].UUID), Time: p.Created}
		if err := esp.Format(f, at[volume.name].Offset, at[volume.name].Size, spec, volume.files); err != nil {
			return err
		}
	}
	if err := fill(f, at[disk.RootA], p.Root); err != nil {
		return err
	}
	if err := fill(f, at[disk.VerityA], p.Verity); err != nil {
		return err
	}
	if _, err := f.WriteAt([]byte(disk.FreshMark), at[disk.State].Offset); err != nil {
		return err
	}
	return writeTable(f, size, table)
}

// writeTable writes a partition table with go-diskfs.
func writeTable(f *os.File, size int64, table *disk.Table) error {
	sector := uint64(table.SectorSize)
	t := gpt.Table{LogicalSectorSize: table.SectorSize, PhysicalSectorSize: table.SectorSize,
		GUID: table.Disk.String(), ProtectiveMBR: true}
	for _, p := range table.Partitions {
		first := uint64(p.Offset) / sector
		t.Partitions = append(t.Partitions, &gpt.Partition{
			Index: p.Number, Name: p.Name, Type: gpt.Type(p.Type.String()), GUID: p.UUID.String(),
			Attributes: p.Attributes,
			Start:      first, End: first + uint64(p.Size)/sector - 1,
		})
	}
	if err := t.Write(f, size); err != nil {
		return fmt.Errorf("cannot write partition table: %w", err)
	}
	// OpenStack rejects go-diskfs's protective MBR, which has no CHS values.
	if _, err := f.WriteAt(disk.ProtectiveMBR(size/int64(sector)), 0); err != nil {
		return fmt.Errorf("cannot write partition table: %w", err)
	}
	return f.Sync()
}

// fill copies a part into a partition.
func fill(f *os.File, to disk.Partition, p Part) error {
	if p.Size > to.Size {
		return fmt.Errorf("%s has %d bytes, the image needs %d", to.Name, to.Size, p.Size)
	}
	if err := copySparse(f, to.Offset, p); err != nil {
		return fmt.Errorf("cannot fill %s: %w", to.Name, err)
	}
	return nil
}

// copySparse copies a part into a sparse file, skipping chunks that are all zeros.
func copySparse(f io.WriterAt, offset int64, p Part) error {
	buffer := make([]byte, 1<<20)
	zero := make([]byte, 1<<20)
	copied := int64(0)
	for {
		n, err := io.ReadFull(p.Content, buffer)
		if copied+int64(n) > p.Size {
			return fmt.Errorf("content is longer than its declared size of %d bytes", p.Size)
		}
		if n > 0 && !bytes.Equal(buffer[:n], zero[:n]) {
			if _, err := f.WriteAt(buffer[:n], offset+copied); err != nil {
				return err
			}
		}
		copied += int64(n)
		switch {
		case err == io.EOF || err == io.ErrUnexpectedEOF:
			if copied != p.Size {
				return fmt.Errorf("content ends after %d of %d bytes", copied, p.Size)
			}
			return nil
		case err != nil:
			return err
		}
	}
}

// serialOf derives a volume serial number from a partition GUID.
func serialOf(g disk.GUID) uint32 {
	return uint32(g[0])<<24 | uint32(g[1])<<16 | uint32(g[2])<<8 | uint32(g[3])
}
