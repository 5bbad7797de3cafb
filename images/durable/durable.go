// Package durable stores small files that survive power loss.
//
// A journal entry such as "slot B is written" is useless if its file can be empty, torn or missing after a crash.
// [Dir] promises that once Write, Create or Remove has returned nil, the effect survives a power cut. If power fails
// earlier, a reader finds either the complete old file or the complete new one, never a mixture or a zero-filled file.
//
// It does only what POSIX requires: write a hidden temporary file, fsync it, rename it over the target, and fsync the
// directory. Dir is built on the small [Medium] interface, so the same code runs on a real directory ([Open]) and on a
// simulated disk that loses power at any operation (package durabletest).
//
// Rejected: an embedded database (bbolt, SQLite), because operators must be able to read these few JSON documents with
// cat on a broken host; in-place writes with O_SYNC, which can tear; rename without a directory fsync, which is safe
// on ext4 only with certain mount options and is unsafe on FAT.
//
// A directory must be owned by one process. Dir serializes its own writers, but two processes that write the same name
// would share a temporary file.
package durable

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// Medium is a flat directory in which nothing is durable until it is synced.
type Medium interface {
	Create(name string) (File, error)           // opens for writing, truncated
	ReadFile(name string) ([]byte, error)       // returns the current content, synced or not
	Rename(from, to string, replace bool) error // atomic; without replace an existing to is fs.ErrExist
	Remove(name string) error                   // a missing name is fs.ErrNotExist
	Names() ([]string, error)                   // the names come in any order
	Sync() error                                // persists names, but not content
}

// File is an open file of a Medium.
type File interface {
	io.WriteCloser
	Sync() error // persists the content, but not the name
}

// Dir is a directory of files that survive power loss. It is safe for concurrent use.
type Dir struct {
	mu     sync.Mutex
	medium Medium
}

// On returns a Dir on medium. It removes temporary files left by an earlier process and syncs the directory, so that
// everything a reader sees from now on would survive a power cut.
func On(medium Medium) (*Dir, error) {
	d := &Dir{medium: medium}
	names, err := medium.Names()
	if err != nil {
		return nil, fmt.Errorf("cannot list directory: %w", err)
	}
	for _, name := range names {
		if !isTemporary(name) {
			continue
		}
		if err := medium.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("cannot remove leftover %s: %w", name, err)
		}
	}
	if err := medium.Sync(); err != nil {
		return nil, fmt.Errorf("cannot sync directory: %w", err)
	}
	return d, nil
}

// Read returns the content of name; a missing file is fs.ErrNotExist.
func (d *Dir) Read(name string) ([]byte, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	data, err := d.medium.ReadFile(name)
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", name, err)
	}
	return data, nil
}

// Write atomically replaces the content of name. After an error, the file has either the old or the new content.
func (d *Dir) Write(name string, data []byte) error {
	_, err := d.WriteFrom(name, bytes.NewReader(data))
	return err
}

// WriteFrom is Write for content that is too large for memory. When r fails, name keeps its old content.
func (d *Dir) WriteFrom(name string, r io.Reader) (int64, error) {
	return d.put(name, r, true)
}

// Create writes a file that must not exist yet, else it fails with fs.ErrExist and changes nothing.
func (d *Dir) Create(name string, data []byte) error {
	_, err := d.put(name, bytes.NewReader(data), false)
	return err
}

// Remove deletes name. A missing file is not an error, so Remove is idempotent.
func (d *Dir) Remove(name string) error {
	if err := checkName(name); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.medium.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("cannot remove %s: %w", name, err)
	}
	return d.sync()
}

// List returns the names of all files, sorted.
func (d *Dir) List() ([]string, error) {
	names, err := d.medium.Names()
	if err != nil {
		return nil, fmt.Errorf("cannot list directory: %w", err)
	}
	names = slices.DeleteFunc(names, isTemporary)
	slices.Sort(names)
	return names, nil
}

// Sync persists changes that were made to the directory by other means.
func (d *Dir) Sync() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.sync()
}

func (d *Dir) sync() error {
	if err := d.medium.Sync(); err != nil {
		return fmt.Errorf("cannot sync directory: %w", err)
	}
	return nil
}

func (d *Dir) put(name string, r io.Reader, replace bool) (int64, error) {
	if err := checkName(name); err != nil {
		return 0, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	temporary := "." + name + temporarySuffix
	n, err := d.fill(temporary, r)
	if err == nil {
		err = d.medium.Rename(temporary, name, replace)
	}
	if err != nil {
		_ = d.medium.Remove(temporary) // best effort; On removes leftovers
		return n, fmt.Errorf("cannot write %s: %w", name, err)
	}
	return n, d.sync()
}

func (d *Dir) fill(name string, r io.Reader) (int64, error) {
	f, err := d.medium.Create(name)
	if err != nil {
		return 0, err
	}
	n, err := io.Copy(f, r)
	if err == nil {
		err = f.Sync()
	}
	return n, errors.Join(err, f.Close())
}

const temporarySuffix = ".tmp"

func isTemporary(name string) bool {
	return strings.HasPrefix(name, ".") && strings.HasSuffix(name, temporarySuffix)
}

// checkName rejects anything but a plain file name: a Dir is flat, and an untrusted name must not escape it.
func checkName(name string) error {
	if name == "." || !fs.ValidPath(name) || !filepath.IsLocal(name) || filepath.Base(name) != name ||
		strings.ContainsRune(name, 0) || isTemporary(name) {
		return fmt.Errorf("cannot use %q as a file name: %w", name, fs.ErrInvalid)
	}
	return nil
}
