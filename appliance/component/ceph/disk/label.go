package disk

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
)

// labelSize is the size of BlueStore's label at the start of a disk.
const labelSize = 4096

// Label identifies an OSD: BlueStore's label at the start of a disk (bluestore_bdev_label_t in
// src/os/bluestore/bluestore_types.cc), or the header of an encrypted disk.
type Label struct {
	UUID      string // OSD UUID
	size      uint64 // bytes
	Meta      map[string]string
	Encrypted bool
}

// Finished reports whether the creation of the OSD is complete.
func (l *Label) Finished() bool { return l.Meta["mkfs_done"] == "yes" && l.Meta["ready"] == "ready" }

// parseLabel reads a label. Without one it returns nil and no error.
func parseLabel(b []byte) (*Label, error) {
	const magic = "bluestore block device\n"
	const text = len(magic) + 36 + 1
	if !bytes.HasPrefix(b, []byte(magic)) {
		return nil, nil
	}
	r := &decoder{rest: b[min(text, len(b)):]}
	version := r.bytes(1)
	_ = r.bytes(1)
	length := r.number()
	if r.failed || length > len(r.rest) {
		return nil, errors.New("cannot read BlueStore label: it is truncated")
	}
	r.rest = r.rest[:length]
	out := &Label{Meta: map[string]string{}}
	if uuid := r.bytes(16); len(uuid) == 16 {
		out.UUID = formatUUID(uuid)
	}
	if size := r.bytes(8); len(size) == 8 {
		out.size = binary.LittleEndian.Uint64(size)
	}
	r.bytes(8) // creation time
	r.text()   // description
	if len(version) == 1 && version[0] >= 2 {
		for n := r.number(); n > 0 && !r.failed; n-- {
			key := r.text()
			out.Meta[key] = r.text()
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

// LuksLabel is the label of an encrypted disk while its OSD is created. Afterwards a dot and the OSD's number follow.
const LuksLabel = "ceph-osd"

// parseLUKS identifies the OSD of an encrypted disk by its LUKS header (version 2 of the on-disk format, section 2.1):
// the UUID is the OSD's, and the subsystem is the cluster ID. It returns nil for disks that Roost did not encrypt.
func parseLUKS(b []byte) *Label {
	if len(b) < 256 || !bytes.HasPrefix(b, []byte(luksMagic)) {
		return nil
	}
	text := func(from, to int) string {
		text, _, _ := bytes.Cut(b[from:to], []byte{0})
		return string(text)
	}
	rest, ours := strings.CutPrefix(text(24, 72), LuksLabel)
	if !ours {
		return nil
	}
	out := &Label{UUID: text(168, 208), Encrypted: true, Meta: map[string]string{"ceph_fsid": text(208, 256)}}
	if id, created := strings.CutPrefix(rest, "."); created {
		out.Meta["whoami"] = id
		out.Meta["mkfs_done"] = "yes"
		out.Meta["ready"] = "ready"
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

// NewUUID returns a random UUID (RFC 9562, version 4).
func NewUUID() string {
	b := make([]byte, 16)
	rand.Read(b) // never fails
	b[6] = b[6]&0x0f | 0x40
	b[8] = b[8]&0x3f | 0x80
	return formatUUID(b)
}

func formatUUID(b []byte) string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:16])
}
