package vmimage

import (
	"encoding/binary"
	"math"
	"slices"
	"testing"
)

// mbrDisk returns a disk of 1 MiB whose MBR has one partition.
func mbrDisk(kind byte, first, count uint32) []byte {
	disk := make([]byte, 1<<20)
	disk[450] = kind
	binary.LittleEndian.PutUint32(disk[454:], first)
	binary.LittleEndian.PutUint32(disk[458:], count)
	copy(disk[510:], "\x55\xaa")
	return disk
}

// gptDisk returns the first MiB of a disk of 64 MiB, whose second partition ends at an offset.
func gptDisk(sector, end int) []byte {
	little := binary.LittleEndian
	disk := mbrDisk(0xee, 1, math.MaxUint32)
	header := disk[sector:]
	copy(header, "EFI PART")
	little.PutUint64(header[32:], uint64(64<<20/sector-1))
	little.PutUint64(header[48:], uint64(64<<20/sector-34))
	little.PutUint64(header[72:], 2)
	little.PutUint32(header[80:], 128)
	little.PutUint32(header[84:], 128)
	entry := disk[2*sector+128:]
	copy(entry, linuxData)
	little.PutUint64(entry[40:], uint64(end/sector-1))
	return disk
}

func TestPartitionsShowTruncation(t *testing.T) {
	with := func(disk []byte, offset int, text string) []byte {
		return slices.Replace(disk, offset, offset+len(text), []byte(text)...)
	}
	for name, disk := range map[string][]byte{
		"MBR":          mbrDisk(0x83, 1, 2048),
		"MBR of 2 TiB": mbrDisk(0x83, 2048, math.MaxUint32),
		"GPT":          gptDisk(512, 1<<20+512),
		"GPT of 4K":    gptDisk(4096, 1<<20+4096),
	} {
		expectRefusal(t, name, disk, "the disk is truncated: it has 1048576 bytes")
	}
	for name, disk := range map[string][]byte{
		"MBR":               mbrDisk(0x83, 1, 2047),
		"unused entry":      mbrDisk(0, 1, 4096),
		"protective MBR":    mbrDisk(0xee, 1, math.MaxUint32),
		"shrunk GPT":        gptDisk(512, 1<<20),
		"shrunk GPT of 4K":  gptDisk(4096, 1<<20),
		"invalid GPT entry": gptDisk(512, 1<<30),
		"replaced GPT":      with(gptDisk(512, 2<<20), 450, "\x00"),
		"hybrid ISO":        with(mbrDisk(0x17, 64, 4096), 0x8001, "CD001"),
		"floppy":            mbrDisk(0x01, 0, 2880),
		"NTFS":              with(mbrDisk(0, 0, 0), 440, "BOOTMGR is compressed\r\nPress Ctrl+Alt+Del to restart"),
		"no signature":      with(mbrDisk(0x83, 1, 4096), 510, "\x00"),
	} {
		if err := CheckFile(section(disk)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzPartitions(f *testing.F) {
	f.Add(gptDisk(512, 1<<20)[:2048])
	f.Fuzz(func(t *testing.T, start []byte) {
		if err := CheckPartitions(start, math.MaxInt64); err != nil {
			t.Error(err)
		}
	})
}
