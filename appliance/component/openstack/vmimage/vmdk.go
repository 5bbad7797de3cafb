package vmimage

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"math"
	"regexp"
	"slices"
)

// The layout is in VMware's Virtual Disk Format 5.0. Offsets and sizes in the file are in sectors.
const (
	vmdkCompressed = 1 << 16 // a flag of the header
	vmdkHasMarkers = 1 << 17
	vmdkZeros      = 1 // an entry of a grain table
	maxSectors     = 1 << 50
)

var (
	vmdkParent    = regexp.MustCompile(`(?mi)^\s*(parentFileNameHint\s*=\s*"[^"]|parentCID\s*=\s*f*[0-9a-e])`)
	vmdkExtent    = regexp.MustCompile(`(?m)^[ \t]*(RW|RDONLY|NOACCESS)[ \t]+\d+[ \t]+\w+`)
	vmdkEncrypted = regexp.MustCompile(`(?mi)^\s*(encryption\.?keys|ddb\.iofilters.*vmcrypt)`)
)

// sectors returns the bytes of a number of sectors in a header.
func sectors(field []byte) uint64 {
	return min(binary.LittleEndian.Uint64(field), maxSectors) * sectorSize
}

func (r *imageReader) vmdk(h *Header) {
	little := binary.LittleEndian
	header := r.record(0, sectorSize)
	descriptor, _, _ := bytes.Cut(r.upTo(sectors(header[28:]), 64<<10), []byte{0})
	if little.Uint64(header[56:]) == math.MaxUint64 { // a stream, whose last sectors have the header again
		header = r.record(uint64(max(r.file.Size()-sectorSize-1, 0))&^(sectorSize-1), sectorSize)
		if !bytes.HasPrefix(header, []byte("KDMV")) {
			r.fail(errTruncated())
		}
	}
	capacity := sectors(header[12:])
	grain := sectors(header[20:])
	grainsPerTable := uint64(little.Uint32(header[44:]))
	switch {
	case little.Uint32(header[4:]) > 3:
		r.fail(refuse("the image has a version of VMDK that the site does not read; export it again as an OVA"))
	case vmdkParent.Match(descriptor):
		r.fail(errBackingFile())
	case vmdkEncrypted.Match(descriptor):
		r.fail(refuse("the image is encrypted; decrypt the VM, and export it again"))
	case !vmdkExtent.Match(descriptor):
		r.fail(errExtent())
	case len(vmdkExtent.FindAll(descriptor, 2)) != 1 || capacity == 0:
		r.fail(errPartOfVMDK())
	case grain == 0 || grain > 1<<30 || grainsPerTable == 0 || grainsPerTable > 512:
		r.failAsDamaged("header")
	}
	r.require(0, sectors(header[64:]))
	if r.err != nil {
		return
	}
	h.Capacity = int64(capacity)
	tables := (capacity-1)/(grain*grainsPerTable) + 1
	first := r.vmdkTables(r.table(sectors(header[56:]), tables*4), grainsPerTable)
	h.Start = r.vmdkStart(first, grain, little.Uint32(header[8:]))
}

// vmdkTables checks that the file has every grain of the disk. It returns the entry of the first.
func (r *imageReader) vmdkTables(directory []byte, grainsPerTable uint64) (first uint32) {
	little := binary.LittleEndian
	for i := 0; i < len(directory) && r.err == nil; i += 4 {
		offset := uint64(little.Uint32(directory[i:])) * sectorSize
		if offset == 0 {
			continue
		}
		table := r.table(offset, grainsPerTable*4)
		for entry := range slices.Chunk(table, 4) {
			r.require(uint64(little.Uint32(entry))*sectorSize, 1)
		}
		if i == 0 && table != nil {
			first = little.Uint32(table)
		}
	}
	return first
}

// vmdkStart returns the start of the grain with an entry.
func (r *imageReader) vmdkStart(entry uint32, grain uint64, flags uint32) []byte {
	offset := uint64(entry) * sectorSize
	switch {
	case entry <= vmdkZeros:
		return make([]byte, sectorSize)
	case flags&vmdkCompressed == 0:
		return r.upTo(offset, min(StartSize, grain))
	case flags&vmdkHasMarkers != 0:
		offset += 12
	}
	content, err := zlib.NewReader(bytes.NewReader(r.upTo(offset, 2*StartSize)))
	if err != nil {
		return nil
	}
	return readStart(content)
}
