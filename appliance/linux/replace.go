package linux

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// Replace atomically replaces a file, creating its directory if necessary. It does not sync, so the file may not
// survive a power loss; use package durable for that. The mode and the adjust functions are applied before the content
// is written, so the content is never exposed with wrong permissions.
func Replace(path string, text []byte, mode fs.FileMode, adjust ...func(*os.File) error) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return fmt.Errorf("cannot write %s: %w", path, err)
	}
	next := path + ".new"
	err := os.Remove(next) // a leftover from a crash may have another mode
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = create(next, text,
			append([]func(*os.File) error{func(f *os.File) error { return f.Chmod(mode) }}, adjust...))
	}
	if err == nil {
		err = os.Rename(next, path)
	}
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", path, err)
	}
	return nil
}

func create(path string, text []byte, adjust []func(*os.File) error) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	for _, a := range adjust {
		if err == nil {
			err = a(f)
		}
	}
	if err == nil {
		_, err = f.Write(text)
	}
	return errors.Join(err, f.Close())
}
