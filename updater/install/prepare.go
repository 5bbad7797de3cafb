package install

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"roost/images/disk"
)

const (
	// edge is the number of bytes at each end of a disk that must be blank. It covers all known signatures, including
	// those of firmware RAID, which are up to 1.5 MiB before the end.
	edge = 4 << 20
	// margin is the number of bytes zeroed at each end of a new partition, so that no old signature is found in it.
	margin = 1 << 20
)

// prepare checks that the disk may be used, erases its content and writes the partition table.
func (i *Installer) prepare(ctx context.Context, r Request, table *disk.Table) error {
	i.report(StagePartition, 0, 0)
	if !i.begun(table) {
		if err := i.takeOver(ctx, r.Wipe, table); err != nil {
			return err
		}
	}
	begin := table.Partitions[0].Offset
	end := int64(0)
	borders := []int64{}
	for _, p := range table.Partitions {
		borders = append(borders, p.Offset)
		end = p.Offset + p.Size
	}
	for _, border := range append(borders, end) {
		from := max(border-margin, begin)
		if err := i.zero(from, min(border+margin, end)-from); err != nil {
			return err
		}
		if border > begin {
			continue
		}
		// Sync the first partition early: an earlier run may have made it bootable.
		if err := i.Device.Sync(); err != nil {
			return err
		}
	}
	if err := i.Device.Sync(); err != nil {
		return err
	}
	return table.Write(i.Device, i.Device.Size())
}

// begun reports whether an earlier run of the same request wrote the partition table.
func (i *Installer) begun(table *disk.Table) bool {
	have, err := disk.Read(i.Device, i.Device.Size())
	return err == nil && have.Disk == table.Disk
}

// takeOver erases all traces of the disk's previous use, or refuses the disk.
func (i *Installer) takeOver(ctx context.Context, wipe bool, table *disk.Table) error {
	found, err := Inspect(ctx, i.Path)
	if err != nil {
		return err
	}
	if len(found) == 0 {
		blank, err := i.blank(table)
		if err != nil {
			return fmt.Errorf("cannot inspect disk: %w", err)
		}
		if !blank {
			found = []string{"data of an unknown kind"}
		}
	}
	if len(found) > 0 && !wipe {
		return fmt.Errorf("%w: it holds %s", ErrNotBlank, strings.Join(found, "; "))
	}
	if len(found) > 0 {
		i.Log.Warn("wiping disk", "disk", i.Path, "found", found)
	}
	if err := Strip(ctx, i.Path); err != nil {
		return err
	}
	return errors.Join(i.zero(0, edge), i.zero(i.Device.Size()-edge, edge), i.Device.Sync())
}

// blank reports whether both ends of the disk are blank, where any kind of data leaves traces. It ignores a partial
// partition table from an interrupted run of the same request.
func (i *Installer) blank(table *disk.Table) (bool, error) {
	size := i.Device.Size()
	ours := &ends{size: size, head: make([]byte, edge), tail: make([]byte, edge)}
	if err := table.Write(ours, size); err != nil {
		return false, err
	}
	for _, end := range []struct {
		offset int64
		ours   []byte
	}{{0, ours.head}, {size - edge, ours.tail}} {
		have := make([]byte, edge)
		if _, err := i.Device.ReadAt(have, end.offset); err != nil && !errors.Is(err, io.EOF) {
			return false, err
		}
		if isBlank(have) {
			continue
		}
		const sector = 512
		for at := 0; at < edge; at += sector {
			if got := have[at : at+sector]; !isBlank(got) && !bytes.Equal(got, end.ours[at:at+sector]) {
				return false, nil
			}
		}
	}
	return true, nil
}

// isBlank reports whether b is unwritten or erased: all zeros or, on some flash, all ones (NVM Express, DLFEAT).
func isBlank(b []byte) bool {
	return len(b) == 0 || (b[0] == 0 || b[0] == 0xff) && bytes.Count(b, b[:1]) == len(b)
}

// ends is an in-memory device that stores only the first and last bytes of a disk. Nothing is written in between.
type ends struct {
	size       int64
	head, tail []byte
}

func (e *ends) ReadAt([]byte, int64) (int, error) { return 0, errors.ErrUnsupported }

func (e *ends) WriteAt(p []byte, offset int64) (int, error) {
	if offset < int64(len(e.head)) {
		return copy(e.head[offset:], p), nil
	}
	return copy(e.tail[offset-(e.size-int64(len(e.tail))):], p), nil
}

func (e *ends) Sync() error { return nil }

func (i *Installer) zero(offset, n int64) error {
	_, err := i.Device.WriteAt(make([]byte, n), offset)
	return err
}
