package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"roost/images"
	"roost/images/disk"
	"roost/images/disk/medium"
)

const loaderVendor = "-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f" // ends the names of systemd's EFI variables

// startedFromMedium reports whether the firmware loaded this UKI from the path for removable media. On a disk the UKI
// has another path, and from the network it has none. Stubs before systemd 257 report it in the loader's variable.
func startedFromMedium(variables string) bool {
	read := func(name string) string {
		b, _ := os.ReadFile(filepath.Join(variables, name+loaderVendor)) // may be absent
		return strings.ToLower(strings.NewReplacer("\x00", "", `\`, "/").Replace(string(b)))
	}
	path := read("StubImageIdentifier")
	if path == "" && read("LoaderInfo") == "" {
		path = read("LoaderImageIdentifier")
	}
	return strings.Contains(path, "efi/boot/")
}

// findRootOnMedium waits for a drive with the medium of this release. Firmware does not identify the drive reliably,
// but dm-verity verifies the content. It polls, because a disc that becomes ready causes no event.
func (m *machine) findRootOnMedium() error {
	m.con.step("looking for the installation medium")
	partition, unknown := disk.ParseGUID(m.bootPartition)
	var causes []string
	for end := time.Now().Add(diskWait); time.Now().Before(end); time.Sleep(time.Second / 2) {
		m.loadForDevices()
		if unknown == nil && isInstalled(partition) { // someone has copied the UKI over the boot loader
			return m.findRootOnDisk(m.bootPartition)
		}
		for _, node := range drives("/sys/block", unknown != nil) {
			found, err := m.tryMedium(node)
			if found {
				return err
			}
			if cause := fmt.Sprintf("%s: %v", node, err); err != nil && !slices.Contains(causes, cause) {
				m.con.warn("%s", cause)
				causes = append(causes, cause)
			}
		}
	}
	if causes == nil {
		causes = []string{"connect it again, or try another port; write a USB stick as a raw image (dd mode), " +
			"because copied files and multiboot sticks do not work"}
	}
	return fmt.Errorf("cannot find the installation medium: %.700s", strings.Join(causes, "; "))
}

// isInstalled reports whether a partition is on a disk that has slots.
func isInstalled(partition disk.GUID) (ok bool) {
	if _, table := diskHolding("/sys/class/block", partition); table != nil {
		_, ok = table.Find(disk.RootA)
	}
	return ok
}

// drives returns the nodes of all entire block devices, with the optical drives first or last.
func drives(sysfs string, discsFirst bool) []string {
	var first, last []string
	entries, _ := os.ReadDir(sysfs) // sysfs is mounted
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "sr") == discsFirst {
			first = append(first, "/dev/"+e.Name())
		} else {
			last = append(last, "/dev/"+e.Name())
		}
	}
	return append(first, last...)
}

// tryMedium fills in m.root if node has the medium of this release. If it has an unsuitable one, the error explains it.
func (m *machine) tryMedium(node string) (found bool, err error) {
	f, err := os.Open(node)
	if err != nil {
		return false, nil // an empty drive
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return false, err
	}
	source := &progressReader{file: f, con: m.con, verb: "reading the medium"}
	image, err := medium.Open(source, size)
	switch {
	case errors.Is(err, medium.ErrForeign):
		return false, nil
	case err != nil:
		return false, err
	case image.RootHash != m.args.rootHash:
		return false, fmt.Errorf("it has another release, %.80q; connect the medium that this machine started from",
			image.Release)
	}
	m.con.step("copying %.80s from %s into memory", image.Release, node)
	source.size = image.Archive.Size
	if err := m.loadMedium(image); err != nil {
		return true, fmt.Errorf("cannot boot from %s: %v", node, err)
	}
	m.record.Origin = "iso"
	m.record.Disk = node
	m.con.step("the medium is in memory: %d MB", (image.Archive.Size+image.Expanded)>>20)
	return true, nil
}

func (m *machine) loadMedium(image *medium.Medium) (err error) {
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return err
	}
	if err := checkMemory(image.Header, int64(info.Totalram)*int64(info.Unit)); err != nil {
		return err
	}
	if err := errors.Join(m.modules.load("loop"), image.Unpack("/"+medium.Dir)); err != nil {
		return err
	}
	m.root.data, err = m.attachBlob(image.Root, "/run/roost/root.erofs")
	if err != nil {
		return err
	}
	m.root.verity, err = m.attachBlob(image.Verity, "/run/roost/root.verity")
	return err
}

// checkMemory fails unless the files fit into /run, which may use 80% of total bytes, and the system can still run.
func checkMemory(h medium.Header, total int64) error {
	files := h.Archive.Size + h.Expanded
	if least := max(files+256<<20, (files+32<<20)/4*5); total < least {
		return fmt.Errorf("this machine has only %d MiB of usable memory; give it at least %d MiB",
			total>>20, max(least, h.Memory)>>20)
	}
	return nil
}

// attachBlob decompresses a blob of the unpacked medium to path, and returns a loop device for it.
func (m *machine) attachBlob(blob images.Digest, path string) (string, error) {
	f, err := os.Open(medium.Blob("/"+medium.Dir, blob))
	if err != nil {
		return "", err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err == nil {
		source := &progressReader{file: f, con: m.con, verb: "unpacking " + filepath.Base(path), size: size}
		_, err = decompress(path, io.NewSectionReader(source, 0, size))
	}
	if err != nil {
		return "", fmt.Errorf("cannot unpack %s: %v", filepath.Base(path), err)
	}
	return attachLoop(path)
}

// progressReader prints how much has been read, which also feeds the watchdog. It is silent while size is 0.
type progressReader struct {
	file       io.ReaderAt
	con        *console
	verb       string
	done, size int64
}

func (r *progressReader) ReadAt(p []byte, offset int64) (int, error) {
	n, err := r.file.ReadAt(p, offset)
	if r.size > 0 {
		r.done = min(r.done+int64(n), r.size)
		r.con.progress("%s: %d of %d MB", r.verb, r.done>>20, r.size>>20)
	}
	return n, err
}
