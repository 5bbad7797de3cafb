package vmimage

import (
	"archive/tar"
	"bytes"
	"cmp"
	"errors"
	"io"

	"roost/images/charset"
)

const (
	headerSize = 36 << 10 // includes the first volume descriptor of an ISO
	sectorSize = 512
)

// StartSize is the size of an MBR and a GPT in bytes.
const StartSize = 34 * sectorSize

// Header is what a file shows without being converted.
type Header struct {
	Format   string // qcow2, vmdk, vhdx, iso or raw
	Capacity int64  // bytes of the disk; 0 for iso and raw, where the file is the disk
	Start    []byte // the first sectors of the disk, up to the end of a GPT; empty if they cannot be decoded

	holes Holes // holes of a VHDX, which QEMU does not report
}

// ReadHeader identifies a file. It refuses other formats, containers, and an image whose header or tables show that the
// site could not convert it, or that its disk is incomplete.
func ReadHeader(file *io.SectionReader) (Header, error) {
	format, err := detect(file)
	if err != nil {
		return Header{}, err
	}
	h, err := readHeader(file, format)
	if err != nil || format == "iso" {
		return h, err
	}
	if err := CheckPartitions(h.Start, cmp.Or(h.Capacity, file.Size())); err != nil {
		return Header{}, err
	}
	return h, nil
}

// CheckFile returns the reason why a file is of no use as an image, if the file shows it before its transfer.
func CheckFile(file *io.SectionReader) error {
	h, err := ReadHeader(file)
	if err != nil {
		return err
	}
	return checkCapacity(h.Capacity)
}

func readHeader(file *io.SectionReader, format string) (Header, error) {
	r := &imageReader{file: file, budget: 2*file.Size() + 1<<20}
	h := Header{Format: format}
	switch format {
	case "qcow2":
		r.qcow2(&h)
	case "vmdk":
		r.vmdk(&h)
	case "vhdx":
		r.vhdx(&h)
	default:
		h.Start = r.upTo(0, StartSize)
	}
	if r.err != nil {
		return Header{}, r.err
	}
	return h, nil
}

// detect returns the format of a file by its signature. It fails for what is known to be none that a site reads. As for
// QEMU, a fixed VHD is raw: it is the disk, with one more sector.
func detect(file *io.SectionReader) (string, error) {
	r := &imageReader{file: file, budget: headerSize + sectorSize}
	header := r.upTo(0, headerSize)
	footer := r.upTo(uint64(max(file.Size()-sectorSize, 0)), sectorSize)
	has := func(offset int, magics ...string) bool {
		for _, magic := range magics {
			if len(header) > offset && bytes.HasPrefix(header[offset:], []byte(magic)) {
				return true
			}
		}
		return false
	}
	// A short signature may also be the start of boot code.
	isDisk := has(510, "\x55\xaa")
	unsupported := func(format string) error { return refuse("the format %s is not supported; %s", format, flatten) }
	switch {
	case r.err != nil:
		return "", r.err
	case len(header) == 0:
		return "", refuse("the file is empty")
	case has(0, "QFI\xfb\x00\x00\x00\x01"):
		return "", unsupported("qcow")
	case has(0, "QFI\xfb"):
		return "qcow2", nil
	case has(0, "KDMV"):
		return "vmdk", nil
	case has(0, "vhdxfile"):
		return "vhdx", nil
	case has(0, "# Disk DescriptorFile"):
		return "", errPartOfVMDK()
	case has(0, "COWD", "\xbe\xba\xfe\xca\x00\x00\x00\x00"): // the last is seSparse
		return "", errExtent()
	case has(0, "conectix"):
		return "", unsupported("VHD")
	case has(64, "\x7f\x10\xda\xbe"):
		return "", unsupported("VDI")
	case has(0, "QED\x00"):
		return "", unsupported("QED")
	case has(0, "WithoutFreeSpace", "WithouFreSpacExt"):
		return "", unsupported("of Parallels")
	case has(0, "Bochs Virtual HD Image"):
		return "", unsupported("of Bochs")
	case has(0, "#!/bin/sh\n#V2.0 Format"):
		return "", unsupported("cloop")
	case bytes.HasPrefix(footer, []byte("koly\x00\x00\x00\x04")):
		return "", unsupported("DMG")
	case has(0, "LUKS\xba\xbe"):
		return "", refusal{ErrLUKS}
	case has(0, "VMA\x00"):
		return "", refuse("the file is a backup of Proxmox VE; extract its disks with vma extract")
	case has(0, "\x1f\x8b\x08", "\x1f\x9d", "\xfd7zXZ\x00", "LZIP", "BZh", "\x89LZO\x00",
		"\x04\x22\x4d\x18", "\x02\x21\x4c\x18", "\x28\xb5\x2f\xfd", "\x50\x2a\x4d\x18"), // lz4 and zstd have two each
		!isDisk && has(0, "\x5d\x00\x00"),                                        // LZMA
		!isDisk && has(0, "\x78\x9c", "\x78\xda") && file.Size()%sectorSize != 0: // zlib
		return "", refuse("the file is compressed; decompress it, and use vma extract if it is a backup of Proxmox VE")
	case has(0, "age-encryption.org/", "Salted__"):
		return "", refuse("the file is encrypted with age or OpenSSL; decrypt it")
	case has(0, "PK\x03\x04", "PK\x07\x08", "7z\xbc\xaf", "Rar!\x1a\x07", "MSCF\x00", "xar!", "!<arch>\n",
		"070701", "070702", "070707"), has(257, "ustar"), isTar(header),
		bytes.Contains(footer, []byte("PK\x05\x06")) && !isDisk && file.Size()%sectorSize != 0: // the end of a ZIP file
		return "", refuse("the file is an archive, such as an OVA; extract the disk from it")
	case has(0, "MSWIM\x00", "partclone-image", "\x00ntfsclone-image", "EVF\x09\r\n", "\x3a\xff\x26\xed",
		"rbd diff v", "rbd image v", "btrfs-stream\x00"), has(8, "\xac\xcb\xba\xf5\x02\x00\x00\x00"): // zfs send
		return "", refuse("the file is the output of a tool for backups or imaging; restore it to a raw file with " +
			"that tool")
	case has(0, "QEVM\x00", "LibvirtQemud"):
		return "", refuse("the file has the memory of a VM; use the file of its disk")
	case has(0, "<!DOCTYPE", "<!doctype", "<html", "<?xml"):
		return "", refuse("the file is a web page or XML; use the image itself")
	case has(0x8001, "CD001", "BEA01"): // ISO 9660, UDF
		return "iso", nil
	case isText(header):
		return "", refuse("the file is text, such as the settings of a VM; use the file of its disk")
	}
	return "raw", nil
}

// isTar reports whether data begins with a header of tar. The oldest format has no signature, but a checksum.
func isTar(data []byte) bool {
	_, err := tar.NewReader(bytes.NewReader(data)).Next()
	return err == nil || errors.Is(err, tar.ErrInsecurePath)
}

// isText reports whether data has lines, and no other control characters. No partition table or file system is such.
func isText(data []byte) bool {
	text := charset.Decode(data)
	return bytes.ContainsAny(text, "\r\n") &&
		!bytes.ContainsFunc(text, func(r rune) bool { return r < ' ' && r != '\t' && r != '\r' && r != '\n' })
}
