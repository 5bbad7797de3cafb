package linux

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// Replace writes a file in one piece, and makes its directory. The file is for this boot: it does not survive a power
// cut, for which package durable is there. Nobody who may not read it ever can: it has its mode, and what adjust gives
// it, before its text.
func Replace(path string, text []byte, mode fs.FileMode, adjust ...func(*os.File) error) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return fmt.Errorf("cannot write %s: %w", path, err)
	}
	next := path + ".new"
	err := os.Remove(next) // what a crash left must not lend its mode to this text
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = fill(next, text,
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

func fill(path string, text []byte, adjust []func(*os.File) error) error {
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
