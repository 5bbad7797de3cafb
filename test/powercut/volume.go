package powercut

import (
	"errors"
	"io"
	"io/fs"
	"path"
	"strings"

	"roost/images/disk/esp"
	"roost/images/durable"
	"roost/updater/slot"
)

// Volume is a boot.Volume like [VFAT], whose names may also lead to other directories.
type Volume struct {
	*VFAT // EFI/Linux
}

// OpenVolume opens an EFI system partition as boot.OpenVolume does.
func OpenVolume(d slot.Device, offset, size int64) (Volume, error) {
	v, err := OpenVFAT(d, offset, size, "")
	if err == nil {
		v, _, err = Volume{v}.parent("file", true)
	}
	return Volume{v}, err
}

// parent returns the directory and the base name of a file.
func (v Volume) parent(name string, create bool) (*VFAT, string, error) {
	dir := *v.VFAT
	names := strings.Split(path.Join(esp.UKIDirectory, name), "/")
	dir.dir = v.volume.root
	for _, name := range names[:len(names)-1] {
		e, _, err := dir.find(name)
		if create && errors.Is(err, fs.ErrNotExist) {
			e.first, err = dir.mkdir(name)
		}
		if err != nil {
			return nil, "", err
		}
		dir.dir = e.first
	}
	return &dir, names[len(names)-1], nil
}

// mkdir writes a directory's cluster, and then its name (vfat_mkdir).
func (v *VFAT) mkdir(name string) (uint32, error) {
	free, err := v.free(1)
	if err != nil {
		return 0, err
	}
	cluster := make([]byte, v.volume.cluster)
	parent := v.dir
	if parent == v.volume.root {
		parent = 0
	}
	copy(cluster, shortEntry([]byte(".          "), attrDirectory, free[0]))
	copy(cluster[32:], shortEntry([]byte("..         "), attrDirectory, parent))
	_, err = v.device.WriteAt(cluster, v.offset+v.at(free[0]))
	if err != nil {
		return free[0], err
	}
	if err := v.set(free[0], 0x0fffffff); err != nil {
		return free[0], err
	}
	if err := v.Sync(); err != nil {
		return free[0], err
	}
	return free[0], v.add(name, attrDirectory, free[0])
}

// Extras lists the files in subdirectories.
func (v Volume) Extras() (paths []string, err error) {
	for _, f := range v.volume.walk("", v.dir, 0) {
		if strings.Contains(f.Path, "/") {
			paths = append(paths, f.Path)
		}
	}
	return paths, nil
}

// Size returns the size of a file.
func (v Volume) Size(name string) (int64, error) {
	dir, name, err := v.parent(name, false)
	if err != nil {
		return 0, err
	}
	return dir.Size(name)
}

// Open reads a file.
func (v Volume) Open(name string) (io.ReadCloser, error) {
	dir, name, err := v.parent(name, false)
	if err != nil {
		return nil, err
	}
	return dir.Open(name)
}

// Create creates or truncates a file.
func (v Volume) Create(name string) (durable.File, error) {
	dir, name, err := v.parent(name, true)
	if err != nil {
		return nil, err
	}
	return dir.Create(name)
}

// Rename renames a file within its directory.
func (v Volume) Rename(from, to string) error {
	dir, from, err := v.parent(from, false)
	if err != nil {
		return err
	}
	return dir.Rename(from, path.Base(to))
}

// Remove removes a file.
func (v Volume) Remove(name string) error {
	dir, name, err := v.parent(name, false)
	if err != nil {
		return err
	}
	return dir.Remove(name)
}

// Space returns the size of the volume, all of which it reports as free.
func (v Volume) Space() (size, free int64, err error) {
	size = int64(v.volume.last) * v.volume.cluster
	return size, size, nil
}
