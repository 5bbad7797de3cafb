package install

import (
	"io"
	"io/fs"
	"os"

	"roost/images/disk"
	"roost/images/disk/esp"
	"roost/updater/boot"
)

// Existing examines a disk for an earlier installation. It returns the firmware's boot options for a complete one, and
// otherwise reports whether a request with the seed was interrupted there. An unreadable disk has neither.
func Existing(path, architecture string, seed []byte) (options []boot.Option, interrupted bool) {
	f, err := os.Open(path)
	if err != nil {
		return nil, false
	}
	defer f.Close()
	size, _ := f.Seek(0, io.SeekEnd)
	table, err := disk.Read(f, size)
	if err != nil {
		return nil, false
	}
	a, hasESP := table.Find(disk.ESPA)
	if _, hasState := table.Find(disk.State); !hasESP || !hasState {
		return nil, false
	}
	if volume, err := esp.Read(f, a.Offset, a.Size); err == nil { // it is written last
		if ukis, _ := fs.ReadDir(volume, esp.UKIDirectory); len(ukis) > 0 {
			return bootOptions(architecture, a, table.SectorSize), false
		}
	}
	own, err := disk.Layout{}.Table(disk.Layout{}.MinSize(), table.SectorSize, seed)
	return nil, err == nil && table.Disk == own.Disk
}

func bootOptions(architecture string, a disk.Partition, sector int) []boot.Option {
	return boot.BootOptions(architecture, boot.Option{
		Number: uint32(a.Number), Start: uint64(a.Offset) / uint64(sector), Size: uint64(a.Size) / uint64(sector),
		Partition: a.UUID.String(),
	})
}
