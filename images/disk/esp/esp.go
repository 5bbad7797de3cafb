// Package esp formats and reads the EFI system partition of a Roost host: a FAT32 volume with systemd-boot at both
// paths that firmware tries, its configuration, and UKIs in /EFI/Linux.
//
// The builder cannot rely on mounting vfat, and the installer formats a blank partition. The updater works on the
// mounted ESP with plain file operations, and uses only the path names from this package.
//
// Promises: a volume depends only on its input, not on the clock or on earlier contents of the device; fsck.fat
// reports no problems; everything is on stable storage when Format returns.
//
// Rejected for writing: go-diskfs 1.9.4. On volumes of 34 to 256 MiB created with its reproducible option, fsck.fat
// shows that the ".." entries of top-level directories point to the wrong cluster at every size, the FATs are two
// entries short at 64 MiB, and the free cluster count is missing. Timestamps also still use the current time. It reads
// volumes correctly, and this package uses it for that.
package esp

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
	"time"

	"github.com/diskfs/go-diskfs/backend/file"
	"github.com/diskfs/go-diskfs/filesystem/fat32"

	"roost/images"
	"roost/images/uki"
)

// Names on the ESP.
const (
	LoaderConf   = "loader/loader.conf"
	UKIDirectory = "EFI/Linux"
)

// FallbackLoader returns the path of the program that firmware starts if it has no boot entry.
func FallbackLoader(architecture string) string {
	return "EFI/BOOT/BOOT" + strings.ToUpper(images.ArchitectureOf(architecture).EFI) + ".EFI"
}

// Loader returns the target of the firmware's boot entry.
func Loader(architecture string) string {
	return "EFI/systemd/systemd-boot" + images.ArchitectureOf(architecture).EFI + ".efi"
}

// Config is the content of LoaderConf: no menu, no editor, no entries except those in UKIDirectory, and no automatic
// key enrollment.
const Config = "timeout 0\neditor no\nauto-entries no\nauto-firmware no\nsecure-boot-enroll off\n"

// MinSize is the size in bytes of the smallest volume that is FAT32 and not FAT16 on 512-byte sectors: 65,525 clusters.
// On 4096-byte sectors it is eight times as much.
const MinSize = 34 << 20

// File is a file to put on a volume. Path has slashes and no leading one.
type File struct {
	Path    string
	Content io.Reader // read once, to its end
}

// Volume holds the formatting parameters.
type Volume struct {
	Label  string    // label of at most 11 characters: upper-case letters, digits, '-', '_' and blanks
	Serial uint32    // the volume's id; blkid shows it as UUID XXXX-XXXX
	Time   time.Time // timestamp of all files; FAT supports 1980 to 2107
	Sector int       // logical sector of the device, 512 (also when 0) or 4096
}

// Files returns the files of an ESP that boots the given UKI. ukiName is its file name in UKIDirectory.
func Files(architecture string, loader []byte, ukiName string, image io.Reader) []File {
	files := LoaderFiles(architecture, loader, uki.ShimOf(loader), FallbackLoader(architecture), Loader(architecture))
	return append(files, File{LoaderConf, strings.NewReader(Config)}, File{path.Join(UKIDirectory, ukiName), image})
}

// Read opens the FAT32 volume at offset, read-only.
func Read(d *os.File, offset, size int64) (fs.FS, error) {
	volume, err := fat32.Read(file.New(d, true), size, offset, 0)
	if err != nil {
		return nil, fmt.Errorf("cannot read ESP: %w", err)
	}
	return volume, nil
}
