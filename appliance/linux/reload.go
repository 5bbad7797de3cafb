package linux

import (
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"syscall"
)

// reloadIfChanged calls reload unless the unit files are those of the last call. A reload costs systemd about half a
// second, and a controller starts some twenty units after a boot. NeedDaemonReload cannot decide this: it misses a file
// that newly overrides one of the image.
func (m Machine) reloadIfChanged(ctx context.Context, reload func(context.Context) error) error {
	files, unreadable := m.unitFiles()
	if m.Bus != nil && unreadable == nil && m.Bus.loaded.Load() == files {
		return nil
	}
	if err := reload(ctx); err != nil {
		return fmt.Errorf("cannot reload systemd units: %w", err)
	}
	if m.Bus != nil && unreadable == nil {
		m.Bus.loaded.Store(files)
	}
	return nil
}

// unitFiles returns a text that changes with any unit file or drop-in outside the read-only image.
func (m Machine) unitFiles() (string, error) {
	var text strings.Builder
	describe := func(path string, _ fs.DirEntry, err error) error {
		var stat syscall.Stat_t
		if err == nil {
			err = syscall.Lstat(path, &stat)
		}
		fmt.Fprintln(&text, path, stat.Ino, stat.Size, stat.Ctim)
		return err
	}
	for _, dir := range []string{"etc/systemd/system", "run/systemd/system"} {
		if err := filepath.WalkDir(m.path(dir), describe); err != nil {
			return "", err
		}
	}
	return text.String(), nil
}
