package builder

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"roost/builder/lock"
	"roost/builder/recipe"
)

// Copy writes a local copy of a shipped recipe and its lock, which builds without changes. The copy includes the
// shipped parts. If file is empty, the copy gets the recipe's name in the current directory. No file is overwritten.
func (w *Builder) Copy(name, file string) (string, error) {
	loader := recipe.Loader{Shipped: w.Shipped}
	from, err := loader.Load(name)
	if err != nil {
		return "", err
	}
	text, err := loader.Export(name)
	if err != nil {
		return "", err
	}
	l, err := w.ReadLock(from)
	if err != nil {
		return "", err
	}
	if file == "" {
		file = strings.TrimPrefix(from.Source(), recipe.Shipped)
	}
	if _, err := os.Lstat(LockPath(file)); !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("cannot copy recipe %s: %s already exists; choose another file name",
			name, LockPath(file))
	}
	if err := writeNew(file, text); err != nil {
		return "", fmt.Errorf("cannot copy recipe %s: %w", name, err)
	}
	to, err := loader.Load(file)
	if err == nil {
		l, err = lock.Copied(from, to, l)
	}
	if err == nil {
		err = writeNew(LockPath(file), l.Encode())
	}
	if err != nil {
		return "", errors.Join(fmt.Errorf("cannot copy recipe %s: %w", name, err), os.Remove(file))
	}
	return file, nil
}

// writeNew writes a file that must not exist yet.
func writeNew(path string, text []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s already exists; choose another file name", path)
	}
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}
