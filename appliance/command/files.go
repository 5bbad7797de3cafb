package command

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"roost/images/filesystem"
)

func missing(file string) bool {
	_, err := os.Lstat(file)
	return errors.Is(err, fs.ErrNotExist)
}

// isPath reports whether an argument has a slash, or on Windows a backslash.
func isPath(argument string) bool { return strings.Contains(filepath.ToSlash(argument), "/") }

// writeNew creates a file, which must not exist, and syncs it to disk.
func writeNew(path string, data []byte, mode os.FileMode) error {
	out, err := filesystem.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, mode)
	if err != nil {
		return err
	}
	_, err = out.Write(data)
	return errors.Join(err, out.Sync(), out.Close())
}
