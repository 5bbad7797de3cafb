// Package disktest writes the labels of OSDs as ceph-osd and cryptsetup do.
package disktest

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"maps"
	"slices"
	"strings"
)

// NewLabel writes a label as BlueStore does.
func NewLabel(uuid string, meta map[string]string) []byte {
	raw, err := hex.DecodeString(strings.ReplaceAll(uuid, "-", ""))
	if err != nil {
		panic(err)
	}
	text := func(b []byte, s string) []byte {
		return append(binary.LittleEndian.AppendUint32(b, uint32(len(s))), s...)
	}
	body := binary.LittleEndian.AppendUint64(raw, 10<<30)
	body = text(append(body, make([]byte, 8)...), "main")
	body = binary.LittleEndian.AppendUint32(body, uint32(len(meta)))
	for _, key := range slices.Sorted(maps.Keys(meta)) {
		body = text(text(body, key), meta[key])
	}
	b := append([]byte("bluestore block device\n"+uuid+"\n"), 2, 1)
	return append(binary.LittleEndian.AppendUint32(b, uint32(len(body))), body...)
}

func FinishedLabel(uuid, fsid, id string) []byte {
	return NewLabel(uuid, map[string]string{"ceph_fsid": fsid, "whoami": id, "mkfs_done": "yes", "ready": "ready"})
}

// LuksSignature begins the header of an encrypted disk.
const LuksSignature = "LUKS\xba\xbe"

// NewLUKS writes a header as cryptsetup does; without an id, that of a disk that is not an OSD yet.
func NewLUKS(uuid, fsid, id string) []byte {
	b := make([]byte, 4096)
	copy(b, LuksSignature+"\x00\x02")
	copy(b[24:], "ceph-osd")
	if id != "" {
		copy(b[24:], "ceph-osd."+id)
	}
	copy(b[168:], uuid)
	copy(b[208:], fsid)
	return b
}

// IsBlank reports whether b has only zeros.
func IsBlank(b []byte) bool { return bytes.Count(b, []byte{0}) == len(b) }
