package media

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/diskfs/go-diskfs/backend/file"
	"github.com/diskfs/go-diskfs/filesystem/iso9660"

	"roost/images/disk"
	"roost/images/disk/esp"
	"roost/images/uki"
)

// Names of the files on an ISO image. ECMA-119 level 1 has 8.3 characters; Linux shows them in lower case.
const (
	isoESP      = "EFI.IMG"
	isoBIOS     = "BIOS.IMG"
	isoBoot     = "ESP.IMG"
	isoArchive  = "RELEASE.TAR"
	isoSettings = "SETTINGS.BIN"
)

const (
	isoSector  = 2048
	isoPrimary = 16 * isoSector // primary volume descriptor (ECMA-119, 8.4)
	isoMaxFile = 1<<32 - isoSector
)

// Enrollment is the content of a medium that enrolls Secure Boot keys into a machine in Setup Mode.
type Enrollment struct {
	Name         string            // owner of the keys
	Created      time.Time         // timestamp of all files
	Architecture string            // architecture of the loader
	Loader       []byte            // systemd-boot
	Updates      map[string][]byte // authenticated updates by variable: PK, KEK and db
}

// enrollConfig makes systemd-boot enroll the keys after its countdown, without a prompt.
const enrollConfig = "timeout 0\neditor no\nsecure-boot-enroll force\n"

// WriteEnrollment truncates f and writes an image that boots like one from [WriteInstaller]. If the firmware is in
// Setup Mode, the image enrolls the keys and reboots. Otherwise it changes nothing, or offers MokManager if the loader
// has a shim.
func WriteEnrollment(f *os.File, e Enrollment) error {
	files := esp.LoaderFiles(e.Architecture, e.Loader, uki.ShimOf(e.Loader), esp.FallbackLoader(e.Architecture))
	files = append(files, esp.File{Path: esp.LoaderConf, Content: strings.NewReader(enrollConfig)})
	seed := sha256.New()
	for _, variable := range slices.Sorted(maps.Keys(e.Updates)) {
		files = append(files, esp.File{Path: "loader/keys/auto/" + variable + ".auth",
			Content: bytes.NewReader(e.Updates[variable])})
		seed.Write(e.Updates[variable])
	}
	i := newISO(e.Name, hex.EncodeToString(seed.Sum(nil)), e.Created, int64(len(e.Loader)))
	_, err := i.write(f, files)
	if err := errors.Join(err, f.Sync()); err != nil {
		return fmt.Errorf("cannot create enrollment image: %w", err)
	}
	return nil
}

// iso describes an image: an EFI system partition followed by files, each of which is also a partition.
type iso struct {
	name, seed   string
	architecture string
	created      time.Time
	files        []isoFile
	bios         bool // a BIOS boots biosNotice from a disc
}

// isoFile is a file that is also a partition. size is in bytes.
type isoFile struct {
	name, partition, kind string
	uuid                  disk.GUID
	size                  int64
}

// newISO returns an image whose EFI system partition fits size bytes of binaries. The partition is one sector longer
// than its file system, which aligns the following files to blocks of 4096 bytes.
func newISO(name, seed string, created time.Time, size int64) *iso {
	espSize := roundUp(max(esp.MinSize, size+size/32+2<<20), 1<<20)
	return &iso{name: name, seed: seed, created: created,
		files: []isoFile{{isoESP, "iso-esp", disk.ESPA, guidOf("iso " + seed), espSize + isoSector}}}
}

// guidOf returns a GUID (version 8, RFC 9562) that depends on the seed only.
func guidOf(seed string) disk.GUID {
	sum := sha256.Sum256([]byte(seed))
	g := disk.GUID(sum[:16])
	g[7] = g[7]&0x0f | 0x80
	g[8] = g[8]&0x3f | 0x80
	return g
}

// write writes the image except for the content of the files after the EFI system partition, and returns the offset of
// each file.
func (i *iso) write(f *os.File, programs []esp.File) (at map[string]int64, err error) {
	if err := f.Truncate(0); err != nil {
		return nil, err
	}
	if err := i.createFS(f); err != nil {
		return nil, err
	}
	if err := stamp(f, i.created); err != nil {
		return nil, err
	}
	table := disk.Table{Disk: guidOf("iso disk " + i.seed), SectorSize: 512}
	at, err = i.find(f)
	if err != nil {
		return nil, err
	}
	end := int64(0)
	for number, file := range i.files {
		offset := at[file.name]
		table.Partitions = append(table.Partitions, disk.Partition{
			Number: number + 1, Name: file.partition, Type: disk.Types(i.architecture)[file.kind],
			UUID:   file.uuid,
			Offset: offset, Size: file.size,
		})
		end = max(end, offset+file.size)
	}
	size := roundUp(end, 1<<20) + 1<<20 // leave space for the backup table
	if err := f.Truncate(size); err != nil {
		return nil, err
	}
	spec := esp.Volume{Label: "ROOST", Serial: serialOf(i.files[0].uuid), Time: i.created}
	if err := esp.Format(f, at[i.files[0].name], i.files[0].size-isoSector, spec, programs); err != nil {
		return nil, err
	}
	return at, writeTable(f, size, &table)
}

// createFS creates the ISO 9660 file system with go-diskfs, which reads files from a directory. It is given sparse
// placeholders of the right size, so that the real content is written only once, at its final offset.
func (i *iso) createFS(f *os.File) error {
	workspace, err := os.MkdirTemp("", "roost-iso-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(workspace)
	for _, file := range i.files {
		path := filepath.Join(workspace, file.name)
		if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, file.size)); err != nil {
			return err
		}
	}
	target := &sparseFile{File: f}
	image, err := iso9660.Create(file.New(target, false), 0, 0, isoSector, workspace)
	if err != nil {
		return err
	}
	boot := []*iso9660.ElToritoEntry{{Platform: iso9660.EFI, BootFile: i.files[0].name}}
	if i.bios { // a BIOS reads only the first entry
		if err := os.WriteFile(filepath.Join(workspace, isoBIOS), []byte(biosNotice), 0o600); err != nil {
			return err
		}
		boot = slices.Insert(boot, 0, &iso9660.ElToritoEntry{Platform: iso9660.BIOS, BootFile: isoBIOS})
	}
	err = image.Finalize(iso9660.FinalizeOptions{
		VolumeIdentifier: volumeName(i.name), PublisherIdentifier: isoPublisher,
		ElTorito: &iso9660.ElTorito{HideBootCatalog: true, Entries: boot},
	})
	return errors.Join(err, target.err)
}

// find returns the offset of each file, in bytes.
func (i *iso) find(f *os.File) (map[string]int64, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	image, err := iso9660.Read(file.New(f, true), info.Size(), 0, isoSector)
	if err != nil {
		return nil, err
	}
	at := map[string]int64{}
	for _, file := range i.files {
		info, err := image.Stat(file.name)
		if err != nil {
			return nil, err
		}
		where, ok := info.Sys().(*iso9660.StatT)
		if !ok {
			return nil, fmt.Errorf("cannot find the offset of %s", file.name)
		}
		at[file.name] = int64(where.Location) * isoSector
	}
	return at, nil
}

// sparseFile is the output file for go-diskfs. It leaves holes for zeros and records the first error, because Finalize
// drops some errors.
type sparseFile struct {
	*os.File
	err error
}

// WriteAt writes b unless it is all zero.
func (h *sparseFile) WriteAt(b []byte, at int64) (int, error) {
	if len(bytes.Trim(b, "\x00")) == 0 {
		return len(b), nil
	}
	n, err := h.File.WriteAt(b, at)
	if h.err == nil {
		h.err = err
	}
	return n, err
}

// stamp replaces the current local time, which go-diskfs writes, with t in the volume descriptor and in the root
// directory records (ECMA-119, 8.4 and 9.1).
func stamp(f *os.File, t time.Time) error {
	t = t.UTC()
	short := []byte{byte(t.Year() - 1900), byte(t.Month()), byte(t.Day()), byte(t.Hour()), byte(t.Minute()),
		byte(t.Second()), 0}
	volume := make([]byte, isoSector)
	directory := make([]byte, isoSector)
	if _, err := f.ReadAt(volume, isoPrimary); err != nil {
		return err
	}
	record := volume[156:190] // root directory record
	at := int64(binary.LittleEndian.Uint32(record[2:])) * isoSector
	if _, err := f.ReadAt(directory, at); err != nil {
		return err
	}
	copy(record[18:], short)
	for rest := directory; len(rest) > 33 && rest[0] > 33 && int(rest[0]) <= len(rest); rest = rest[rest[0]:] {
		copy(rest[18:], short)
	}
	date := t.Format("20060102150405") + "00\x00"
	none := strings.Repeat("0", 16) + "\x00"
	copy(volume[813:], date+date+none+none) // creation, modification, expiration, effective
	_, err := f.WriteAt(volume, isoPrimary)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(directory, at)
	return err
}

// volumeName keeps the characters that ECMA-119 allows.
func volumeName(s string) string {
	name := strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
			return r
		}
		return '_'
	}, strings.ToUpper(s))
	return name[:min(len(name), 32)]
}

func roundUp(n, to int64) int64 { return (n + to - 1) / to * to }
