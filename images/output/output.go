// Package output writes files to the paths that users name.
//
// A mistyped or completed path may be that of a key which cannot be replaced. So each output has a [Kind], which is
// recognized by its content.
//
// Promises: a file replaces only an empty file or one of its own kind, and only when it is complete and synced.
// Symbolic links, devices and directories are never replaced or followed: a link may be /dev/stdout, or point to
// yesterday's backup.
//
// Rejected: a flag that forces the write, which scripts would always pass; refusing every existing file, which breaks
// nightly jobs; and judging by the file's name, which the user has just got wrong.
package output

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"roost/images/durable"
	"roost/images/filesystem"
)

// Kind is a kind of file that a command writes.
type Kind struct {
	Name string // name with its article, such as "a support bundle"
	// Is reports whether an existing file, which is not empty, is of this kind.
	Is func(content *io.SectionReader) bool
}

// maxText is the size of the largest file of a kind that [Text] returns.
const maxText = 1 << 20

// Text returns a kind of small files.
func Text(name string, is func(text []byte) bool) Kind {
	return Kind{Name: name, Is: func(content *io.SectionReader) bool {
		if content.Size() > maxText {
			return false
		}
		text, err := io.ReadAll(content)
		return err == nil && is(text)
	}}
}

// Check returns an error unless a file of this kind may be written to path. Call it before work that is slow or has
// effects.
func (k Kind) Check(path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode()&fs.ModeSymlink != 0:
		return fmt.Errorf("%s exists, and is not a file but a symbolic link; name its target, or remove it", path)
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s exists, and is not a regular file; choose another name", path)
	case info.Size() == 0:
		return nil
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	if !k.Is(io.NewSectionReader(file, 0, info.Size())) {
		return fmt.Errorf("%s exists, and is not %s; choose another name, or move it away", path, k.Name)
	}
	return nil
}

// Write calls fill with a temporary file, and then gives that the name path. After an error, path is unchanged.
func (k Kind) Write(path string, perm fs.FileMode, fill func(*os.File) error) error {
	if err := k.Check(path); err != nil {
		return err
	}
	return replace(path, perm, func(file *os.File) error {
		if err := fill(file); err != nil {
			return err
		}
		return k.Check(path) // hours may have passed
	})
}

// WriteFile is like [Kind.Write], for content that is in memory.
func (k Kind) WriteFile(path string, data []byte, perm fs.FileMode) error {
	return k.Write(path, perm, fillWith(data))
}

// File is one of the files that a command writes to a directory.
type File struct {
	Name string
	Data []byte
	Perm fs.FileMode
}

// WriteDir writes files to an existing directory, or none of them if that would replace anything else than an earlier
// output. The kind is that of the first file. The others have common names and formats, such as key.pem, so they
// replace different content only if the first file exists.
func (k Kind) WriteDir(dir string, files []File) error {
	first := filepath.Join(dir, files[0].Name)
	if err := k.Check(first); err != nil {
		return err
	}
	info, err := os.Stat(first)
	repeated := err == nil && info.Size() > 0
	for _, f := range files[1:] {
		part := Text("part of an earlier output of this command", func(text []byte) bool {
			return repeated || bytes.Equal(text, f.Data)
		})
		if err := part.Check(filepath.Join(dir, f.Name)); err != nil {
			return err
		}
	}
	for _, f := range files {
		if err := replace(filepath.Join(dir, f.Name), f.Perm, fillWith(f.Data)); err != nil {
			return err
		}
	}
	return nil
}

func fillWith(data []byte) func(*os.File) error {
	return func(file *os.File) error {
		_, err := file.Write(data)
		return err
	}
}

// replace writes a file atomically, whatever has its name.
func replace(path string, perm fs.FileMode, fill func(*os.File) error) error {
	partial := filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+"."+rand.Text()[:10]+".partial")
	file, err := filesystem.OpenFile(partial, os.O_RDWR|os.O_CREATE|os.O_EXCL, perm)
	if err != nil {
		return err
	}
	defer os.Remove(file.Name()) // unless it was moved
	defer file.Close()
	if err := fill(file); err != nil {
		return err
	}
	if err := file.Close(); err != nil {
		return err
	}
	return durable.Move(file.Name(), path)
}
