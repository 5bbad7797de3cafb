package disk

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
)

// Contents describes the data on a disk.
type Contents struct {
	OSD    *Label // nil if the disk has no OSD
	Mark   string // UUID of the OSD whose creation began
	Size   int64  // size of the disk, in bytes
	Others string // any other data; empty for a blank disk
}

// BelongsTo reports whether the disk has a complete OSD of a cluster.
func (c *Contents) BelongsTo(fsid string) bool {
	return c != nil && c.OSD != nil && c.OSD.Finished() && c.OSD.Meta["ceph_fsid"] == fsid
}

// Blank reports whether the disk has no data.
func (c *Contents) Blank() bool { return c.OSD == nil && c.Others == "" }

// String describes the contents for operators.
func (c *Contents) String() string {
	switch {
	case c.OSD != nil && c.OSD.Finished():
		return fmt.Sprintf("OSD %s of the Ceph cluster %s", c.OSD.Meta["whoami"], c.OSD.Meta["ceph_fsid"])
	case c.OSD != nil:
		return "an unfinished OSD"
	case c.Others != "":
		return c.Others
	}
	return "no data"
}

// edge is how many bytes at each end of a disk must be blank. This range covers all known signatures.
const edge = 4 << 20

// inspect reads the contents of a disk of size bytes; signatures returns the known formats on it.
func inspect(r io.ReaderAt, size int64, signatures func() ([]string, error)) (Contents, error) {
	read := func(offset, length int64) ([]byte, error) {
		b := make([]byte, length)
		if _, err := r.ReadAt(b, offset); err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		return b, nil
	}
	start, err := read(0, min(labelSize, size)) // enough for OSD disks, which are inspected often
	if err != nil {
		return Contents{}, err
	}
	found, damaged := parseLabel(start)
	if found == nil {
		found = parseLUKS(start)
	}
	if found != nil {
		return Contents{OSD: found}, nil
	}
	head, err := read(0, min(edge, size))
	if err != nil {
		return Contents{}, err
	}
	tail, err := read(size-int64(len(head)), int64(len(head)))
	if err != nil {
		return Contents{}, err
	}
	last := tail[max(0, len(tail)-markSize):]
	mark := parseMark(last)
	if damaged != nil {
		return Contents{Mark: mark, Others: "a damaged BlueStore label"}, nil
	}
	names, err := signatures()
	if err != nil {
		return Contents{}, err
	}
	interrupted := mark != "" && blank(start) &&
		bytes.HasPrefix(head[min(secondHeader, len(head)):], []byte(secondMagic))
	if len(names) > 0 && !interrupted {
		return Contents{Others: strings.Join(names, "; ")}, nil
	}
	if !blank(start) {
		return Contents{Others: unknown}, nil // neither ceph-osd nor cryptsetup leaves this, so the mark is obsolete
	}
	if mark != "" {
		clear(last)
	}
	if !blank(head) || !blank(tail) {
		return Contents{Mark: mark, Others: unknown}, nil
	}
	return Contents{Mark: mark}, nil
}

const unknown = "unknown data"

// blank reports whether b is unwritten or erased: all zeros, or all ones, which some flash returns (NVM Express,
// DLFEAT).
func blank(b []byte) bool {
	return len(b) == 0 || (b[0] == 0 || b[0] == 0xff) && bytes.Count(b, b[:1]) == len(b)
}
