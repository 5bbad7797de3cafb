package disk

import (
	"encoding/binary"
	"fmt"
	"io"
)

// Device is a disk or an image of one, open for writing. *os.File is one.
type Device interface {
	io.ReaderAt
	io.WriterAt
	Sync() error // returns when everything written is on stable storage
}

// Write writes the protective MBR and both copies of the table to a device of size bytes. It writes and flushes the
// backup copy before the primary, so a crash at any point leaves either the old or the new table readable.
func (t *Table) Write(d Device, size int64) error {
	entries, primary, backup, err := t.encode(size)
	if err != nil {
		return fmt.Errorf("cannot write partition table: %w", err)
	}
	sector := int64(t.SectorSize)
	last := (size/sector - 1) * sector
	steps := []struct {
		data   []byte
		offset int64
		flush  bool
	}{
		{entries, last - entriesSize, false},
		{backup, last, true},
		// 512 bytes for any sector size; the boot code area is zero
		{ProtectiveMBR(size / sector), 0, false},
		{entries, 2 * sector, false},
		{primary, sector, true},
	}
	for _, s := range steps {
		if _, err := d.WriteAt(s.data, s.offset); err != nil {
			return fmt.Errorf("cannot write partition table: %w", err)
		}
		if !s.flush {
			continue
		}
		if err := d.Sync(); err != nil {
			return fmt.Errorf("cannot write partition table: %w", err)
		}
	}
	return nil
}

// SetUUIDs durably and atomically sets the unique GUIDs of partitions, which are selected by GPT name. After a crash,
// either all or none have the new GUIDs. It is idempotent, and repairs a copy of the table that a crash left outdated.
func SetUUIDs(d Device, size int64, uuids map[string]GUID) error {
	t, err := Read(d, size)
	if err != nil {
		return err
	}
	found := 0
	for i, p := range t.Partitions {
		if uuid, ok := uuids[p.Name]; ok {
			t.Partitions[i].UUID = uuid
			found++
		}
	}
	if found != len(uuids) {
		return fmt.Errorf("cannot rename partitions: %d of %d names are in the table", found, len(uuids))
	}
	return t.Write(d, size)
}

// ProtectiveMBR returns the first 512 bytes of a GPT disk with the given number of sectors (UEFI 2.10, section 5.2.3).
// Its entry starts at CHS 0/0/2 and ends at the value for "not representable in CHS", because modern disks have no
// geometry.
func ProtectiveMBR(sectors int64) []byte {
	b := make([]byte, 512)
	e := b[446:]
	copy(e, []byte{0, 0, 2, 0, 0xee, 0xff, 0xff, 0xff})
	binary.LittleEndian.PutUint32(e[8:], 1)
	binary.LittleEndian.PutUint32(e[12:], uint32(min(sectors-1, 0xffffffff)))
	b[510] = 0x55
	b[511] = 0xaa
	return b
}
