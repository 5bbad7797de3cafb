package install

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"

	"roost/images/subprocess"
)

// File is a file to create on the state partition, such as the identity, the site information or the slot record.
type File struct {
	Path string      // path below /var, for example lib/roost/identity/host-id
	Mode fs.FileMode // 0o600 for secrets; parent directories are world-readable
	Data []byte
	// Source replaces Data for a large file. It must be on the file system of the formatter's staging directory.
	Source string
}

// Formatter creates the state file system.
type Formatter interface {
	// Format durably creates a file system of size bytes at offset on the device, containing the given files.
	Format(ctx context.Context, device string, offset, size int64, files []File) error
}

// Ext4 creates the state file system with mkfs.ext4 of the running system.
type Ext4 struct {
	Dir string // staging directory; must be in memory, because of secrets; empty means /run
}

// Format runs mkfs.ext4 at an offset on the disk device. It never discards blocks, because adjacent areas are in use.
func (f Ext4) Format(ctx context.Context, device string, offset, size int64, files []File) (err error) {
	dir := f.Dir
	if dir == "" {
		dir = "/run"
	}
	stage, err := os.MkdirTemp(dir, "roost-state-")
	if err != nil {
		return fmt.Errorf("cannot format the state partition: %w", err)
	}
	defer func() {
		if e := os.RemoveAll(stage); err == nil && e != nil {
			err = fmt.Errorf("cannot remove the staged identity: %w", e)
		}
	}()
	if err := os.Chmod(stage, 0o755); err != nil { // it becomes /var
		return fmt.Errorf("cannot format the state partition: %w", err)
	}
	for _, file := range files {
		if err := stageFile(stage, file); err != nil {
			return fmt.Errorf("cannot format the state partition: %w", err)
		}
	}
	command := exec.CommandContext(ctx, "mkfs.ext4", "-F", "-q", "-L", "state", "-b", "4096",
		"-E", "nodiscard,root_owner=0:0,offset="+strconv.FormatInt(offset, 10), "-d", stage,
		device, strconv.FormatInt(size>>10, 10)+"k")
	if err := subprocess.Run(command); err != nil {
		return fmt.Errorf("cannot format the state partition: mkfs.ext4: %w", err)
	}
	return nil
}

func stageFile(stage string, file File) error {
	if !fs.ValidPath(file.Path) || file.Path == "." {
		return fmt.Errorf("%q is not a path below /var", file.Path)
	}
	path := filepath.Join(stage, file.Path)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if file.Source != "" {
		return errors.Join(os.Link(file.Source, path), os.Chmod(path, file.Mode.Perm()))
	}
	if err := os.WriteFile(path, file.Data, 0o600); err != nil {
		return err
	}
	return os.Chmod(path, file.Mode.Perm())
}
