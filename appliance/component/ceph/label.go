package ceph

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"strings"
)

// labelSize is the size of BlueStore's label at the start of a disk.
const labelSize = 4096

// label identifies an OSD: BlueStore's label at the start of a disk (bluestore_bdev_label_t in
// src/os/bluestore/bluestore_types.cc), or the header of an encrypted disk.
type label struct {
	uuid      string // OSD UUID
	size      uint64 // bytes
	meta      map[string]string
	encrypted bool
}

// finished reports whether the creation of the OSD is complete.
func (l *label) finished() bool { return l.meta["mkfs_done"] == "yes" && l.meta["ready"] == "ready" }

// parseLabel reads a label. Without one it returns nil and no error.
func parseLabel(b []byte) (*label, error) {
	const magic = "bluestore block device\n"
	const text = len(magic) + 36 + 1
	if !bytes.HasPrefix(b, []byte(magic)) {
		return nil, nil
	}
	r := &decoder{rest: b[min(text, len(b)):]}
	version, _, length := r.bytes(1), r.bytes(1), r.number()
	if r.failed || length > len(r.rest) {
		return nil, errors.New("cannot read BlueStore label: it is truncated")
	}
	r.rest = r.rest[:length]
	out := &label{meta: map[string]string{}}
	if uuid := r.bytes(16); len(uuid) == 16 {
		out.uuid = formatUUID(uuid)
	}
	if size := r.bytes(8); len(size) == 8 {
		out.size = binary.LittleEndian.Uint64(size)
	}
	r.bytes(8) // creation time
	r.text()   // description
	if len(version) == 1 && version[0] >= 2 {
		for n := r.number(); n > 0 && !r.failed; n-- {
			key := r.text()
			out.meta[key] = r.text()
		}
	}
	if r.failed {
		return nil, errors.New("cannot read BlueStore label: it is truncated")
	}
	return out, nil
}

// decoder reads Ceph's encoding: little-endian numbers, and strings preceded by their length.
type decoder struct {
	rest   []byte
	failed bool
}

func (d *decoder) bytes(n int) []byte {
	if d.failed || n < 0 || n > len(d.rest) {
		d.failed = true
		return nil
	}
	out := d.rest[:n]
	d.rest = d.rest[n:]
	return out
}

func (d *decoder) number() int {
	b := d.bytes(4)
	if len(b) != 4 {
		return 0
	}
	return int(binary.LittleEndian.Uint32(b))
}

func (d *decoder) text() string { return string(d.bytes(d.number())) }

const luksMagic = "LUKS\xba\xbe"

// LUKS has a second header (version 2 of the on-disk format, section 2.2). After a power cut during encryption, a disk
// may have it without the first.
const (
	secondMagic  = "SKUL\xba\xbe"
	secondHeader = 16 << 10
)

// luksLabel is the label of an encrypted disk while its OSD is created. Afterwards a dot and the OSD's number follow.
const luksLabel = "ceph-osd"

// parseLUKS identifies the OSD of an encrypted disk by its LUKS header (version 2 of the on-disk format, section 2.1):
// the UUID is the OSD's, and the subsystem is the cluster ID. It returns nil for disks that Roost did not encrypt.
func parseLUKS(b []byte) *label {
	if len(b) < 256 || !bytes.HasPrefix(b, []byte(luksMagic)) {
		return nil
	}
	text := func(from, to int) string {
		text, _, _ := bytes.Cut(b[from:to], []byte{0})
		return string(text)
	}
	rest, ours := strings.CutPrefix(text(24, 72), luksLabel)
	if !ours {
		return nil
	}
	out := &label{uuid: text(168, 208), encrypted: true, meta: map[string]string{"ceph_fsid": text(208, 256)}}
	if id, created := strings.CutPrefix(rest, "."); created {
		out.meta["whoami"], out.meta["mkfs_done"], out.meta["ready"] = id, "yes", "ready"
	}
	return out
}

// The mark occupies the last sector of a disk from the wipe until the OSD overwrites it. While cryptsetup formats the
// disk, only the mark identifies it: the keyslot area is filled with random bytes before the header is written.
const (
	markSize = 512 // one sector, which is written atomically
	markText = "roost: to be Ceph OSD "
)

func newMark(uuid string) []byte {
	b := make([]byte, markSize)
	copy(b, markText+uuid)
	return b
}

// parseMark returns the UUID of the OSD for which the disk was marked; empty without a mark.
func parseMark(b []byte) string {
	text, marked := bytes.CutPrefix(b, []byte(markText))
	if !marked || len(text) < 36 {
		return ""
	}
	return string(text[:36])
}

// contents describes the data on a disk.
type contents struct {
	osd    *label // nil if the disk has no OSD
	mark   string // UUID of the OSD whose creation began
	size   int64  // of the disk, in bytes
	others string // any other data; empty for a blank disk
}

// edge is how many bytes at each end of a disk must be blank. This range covers all known signatures.
const edge = 4 << 20

// inspect reads the contents of a disk of size bytes; signatures returns the known formats on it.
func inspect(r io.ReaderAt, size int64, signatures func() ([]string, error)) (contents, error) {
	read := func(offset, length int64) ([]byte, error) {
		b := make([]byte, length)
		if _, err := r.ReadAt(b, offset); err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		return b, nil
	}
	start, err := read(0, min(labelSize, size)) // enough for OSD disks, which are inspected often
	if err != nil {
		return contents{}, err
	}
	found, damaged := parseLabel(start)
	if found == nil {
		found = parseLUKS(start)
	}
	if found != nil {
		return contents{osd: found}, nil
	}
	head, err := read(0, min(edge, size))
	if err != nil {
		return contents{}, err
	}
	tail, err := read(size-int64(len(head)), int64(len(head)))
	if err != nil {
		return contents{}, err
	}
	last := tail[max(0, len(tail)-markSize):]
	mark := parseMark(last)
	if damaged != nil {
		return contents{mark: mark, others: "a damaged BlueStore label"}, nil
	}
	names, err := signatures()
	if err != nil {
		return contents{}, err
	}
	interrupted := mark != "" && blank(start) &&
		bytes.HasPrefix(head[min(secondHeader, len(head)):], []byte(secondMagic))
	if len(names) > 0 && !interrupted {
		return contents{others: strings.Join(names, "; ")}, nil
	}
	if !blank(start) {
		return contents{others: unknown}, nil // neither ceph-osd nor cryptsetup leaves this, so the mark is obsolete
	}
	if mark != "" {
		clear(last)
	}
	if !blank(head) || !blank(tail) {
		return contents{mark: mark, others: unknown}, nil
	}
	return contents{mark: mark}, nil
}

const unknown = "unknown data"

// blank reports whether b is unwritten or erased: all zeros, or all ones, which some flash returns (NVM Express,
// DLFEAT).
func blank(b []byte) bool {
	return len(b) == 0 || (b[0] == 0 || b[0] == 0xff) && bytes.Count(b, b[:1]) == len(b)
}
