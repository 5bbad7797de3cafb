package backupfile

import (
	"archive/tar"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// top is the name of the file or directory until it is complete.
const top = "content"

// Destination receives one file or directory, in a private directory beside its place.
type Destination struct {
	Path    string // its name when it is complete
	Skipped int    // special files that were not created

	root        *os.Root
	directories []tar.Header // they get their attributes last, because those may forbid writes
}

// NewDestination prepares a new path. If that is a directory, the result gets a name in it.
func NewDestination(to, name string) (*Destination, error) {
	if info, err := os.Stat(to); err == nil && info.IsDir() {
		if !filepath.IsLocal(name) || name == "." {
			name = "files"
		}
		to = filepath.Join(to, name)
	} else if to != "" && os.IsPathSeparator(to[len(to)-1]) {
		return nil, fmt.Errorf("cannot write to %s: it is no directory; create it first", to)
	}
	d := &Destination{Path: filepath.Clean(to)}
	if err := d.checkFree(); err != nil {
		return nil, err
	}
	temporary, err := os.MkdirTemp(filepath.Dir(d.Path), ".roost-partial-")
	if err == nil {
		d.root, err = os.OpenRoot(temporary)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot write %s: %w", d.Path, err)
	}
	return d, nil
}

func (d *Destination) checkFree() error {
	if _, err := os.Lstat(d.Path); err == nil {
		return fmt.Errorf("cannot write %s: it exists; give another destination", d.Path)
	}
	return nil
}

// Extract writes the content of a tar archive, whose first entry is the file or directory itself.
func (d *Destination) Extract(archive io.Reader) error {
	entries := tar.NewReader(archive)
	for first := ""; ; {
		h, err := entries.Next()
		if err == io.EOF {
			return nil
		} else if err != nil && !errors.Is(err, tar.ErrInsecurePath) {
			return fmt.Errorf("cannot read the files: %w", err)
		}
		name := h.Name
		first = cmp.Or(first, strings.TrimSuffix(name, "/"))
		h.Name, err = below(first, name)
		if err == nil && h.Typeflag == tar.TypeLink {
			h.Linkname, err = below(first, h.Linkname)
		}
		if err == nil {
			err = d.add(h, entries)
		}
		if err != nil {
			return fmt.Errorf("cannot write %.200q: %w", name, err)
		}
	}
}

// below returns the temporary path for a name in an archive, given the first one.
func below(first, name string) (string, error) {
	rest, inside := strings.CutPrefix(strings.TrimSuffix(name, "/")+"/", first+"/")
	if !inside || slices.Contains(strings.Split(rest, "/"), "..") {
		return "", errors.New("it leads outside the destination")
	}
	return path.Join(top, rest), nil
}

// add creates one file. No path may lead through a link, although the root would keep it from leaving.
func (d *Destination) add(h *tar.Header, content io.Reader) error {
	for parent := path.Dir(h.Name); parent != "."; parent = path.Dir(parent) {
		if info, err := d.root.Lstat(parent); err == nil && !info.IsDir() {
			return errors.New("a part of its path is a file or a link; fetch it by itself")
		}
	}
	err := d.root.MkdirAll(path.Dir(h.Name), 0o700) // objects have no directories
	switch {
	case err != nil:
		return err
	case h.Typeflag == tar.TypeDir:
		d.directories = append(d.directories, *h)
		return d.root.Mkdir(h.Name, 0o700)
	case h.Typeflag == tar.TypeLink:
		return d.root.Link(h.Linkname, h.Name)
	case h.Typeflag == tar.TypeSymlink && runtime.GOOS != "windows": // there, it needs a privilege
		err = d.root.Symlink(h.Linkname, h.Name)
	case h.Typeflag == tar.TypeReg || h.Typeflag == tar.TypeGNUSparse:
		err = d.write(h, content)
	default:
		d.Skipped++
		return nil
	}
	if err != nil {
		return err
	}
	return d.setAttributes(h)
}

func (d *Destination) write(h *tar.Header, content io.Reader) error {
	file, err := d.root.OpenFile(h.Name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.CopyN(file, content, h.Size)
	return cmp.Or(err, file.Close())
}

// setAttributes omits the bits for setuid and setgid, which would give a guest's program rights on this computer.
func (d *Destination) setAttributes(h *tar.Header) error {
	if os.Geteuid() == 0 {
		_ = d.root.Lchown(h.Name, h.Uid, h.Gid) // a container or a file system may not have that owner
	}
	if h.Typeflag == tar.TypeSymlink {
		return nil
	}
	timesErr := d.root.Chtimes(h.Name, h.ModTime, h.ModTime)
	return cmp.Or(timesErr, d.root.Chmod(h.Name, fs.FileMode(h.Mode).Perm()))
}

// Commit gives the complete result its name.
func (d *Destination) Commit() error {
	if _, err := d.root.Lstat(top); err != nil {
		return fmt.Errorf("cannot write %s: it is no regular file, directory or link", d.Path)
	}
	for _, h := range slices.Backward(d.directories) {
		if h.Name == top {
			h.Mode |= 0o700 // otherwise it cannot be moved
		}
		if err := d.setAttributes(&h); err != nil {
			return fmt.Errorf("cannot write %s: %w", d.Path, err)
		}
	}
	if err := d.checkFree(); err != nil {
		return err
	}
	return os.Rename(filepath.Join(d.root.Name(), top), d.Path)
}

// Close removes what was not committed.
func (d *Destination) Close() {
	d.root.Close()
	os.RemoveAll(d.root.Name())
}
