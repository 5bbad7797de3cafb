package vmimage

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// CheckPartitions refuses a disk of a size in bytes if the table at its start has a partition that ends behind it. It
// ignores the backup of a GPT, which is also missing from a disk that was shrunk to its partitions.
func CheckPartitions(start []byte, size int64) error {
	if end := partitionsEnd(start); end > uint64(size) {
		return refuse("the disk is truncated: it has %d bytes, but its partitions need %d; get the file again, or, "+
			"if it is one extent of a VMDK, %s", size, end, flattenExtents)
	}
	return nil
}

// partitionsEnd returns the offset at which the last partition ends, or 0 if start has no partition table. An MBR does
// not state the size of its sectors, so the result is for the smallest.
func partitionsEnd(start []byte) (end uint64) {
	if len(start) < sectorSize || string(start[510:512]) != "\x55\xaa" {
		return 0
	}
	for entry := range slices.Chunk(start[446:510], 16) {
		first := uint64(binary.LittleEndian.Uint32(entry[8:]))
		count := uint64(binary.LittleEndian.Uint32(entry[12:]))
		switch {
		case entry[0] != 0 && entry[0] != 0x80: // the boot sector of a file system has code or text here
			return 0
		case entry[4] == 0xee:
			return max(gptEnd(start, sectorSize), gptEnd(start, 4096))
		case entry[4] != 0 && first != 0 && count != 0: // the entry of a hybrid ISO or a floppy begins at 0
			end = max(end, (first+count)*sectorSize)
		}
	}
	return end
}

// gptEnd is [partitionsEnd] for a GPT with sectors of a size in bytes (UEFI specification, section 5.3).
func gptEnd(start []byte, sector int) (end uint64) {
	const entrySize = 128
	little := binary.LittleEndian
	if len(start) < 2*sector {
		return 0
	}
	header := start[sector:]
	if !bytes.HasPrefix(header, []byte("EFI PART")) || little.Uint64(header[72:]) != 2 ||
		little.Uint32(header[84:]) != entrySize {
		return 0
	}
	lastUsable := min(little.Uint64(header[48:]), maxSectors)
	entries := start[2*sector:]
	for i := range min(uint32(len(entries)/entrySize), little.Uint32(header[80:])) {
		entry := entries[i*entrySize:]
		isUsed := [16]byte(entry) != [16]byte{}
		if last := little.Uint64(entry[40:]); isUsed && last <= lastUsable {
			end = max(end, (last+1)*uint64(sector))
		}
	}
	return end
}
