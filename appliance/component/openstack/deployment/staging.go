package deployment

import (
	"cmp"
	"context"
	_ "embed"
	"io"
	"os"
	"path/filepath"
	"slices"

	"roost/appliance/linux/sparse"
)

// RootDisk is the name of a VM's root disk, and of an image, in the stream of a backup.
const RootDisk = "disk"

// SizeOf returns the size of a file in bytes.
func SizeOf(path string) (int64, error) {
	info, err := os.Stat(path)
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// InstallScript moves staged files to their places; see [Part.RunOutside].
//
//go:embed install.sh
var InstallScript string

// StagingDir returns the directory in which a restore receives its files.
func (p *Part) StagingDir() string { return filepath.Join("/", p.Root, "var/lib/roost/restore") }

// Staged calls do with an empty staging directory.
func (p *Part) Staged(do func(dir string) error) error {
	dir := p.StagingDir()
	if err := cmp.Or(os.RemoveAll(dir), os.MkdirAll(dir, 0o700)); err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	return do(dir)
}

// RunOutside runs a shell script that may change the files of all components.
func (p *Part) RunOutside(ctx context.Context, script string, args ...string) error {
	_, err := p.Machine.Run(ctx, []byte(script), "systemd-run", append([]string{
		"--quiet", "--collect", "--wait", "--pipe", "--property=ProtectSystem=strict",
		"--property=ReadWritePaths=/var/lib", "--property=PrivateNetwork=yes", "--property=NoNewPrivileges=yes",
		"--property=CapabilityBoundingSet=CAP_CHOWN CAP_DAC_OVERRIDE CAP_FOWNER", "/bin/sh", "-es", "--",
	}, args...)...)
	return err
}

// ThinWriter writes to a disk that reads as zeros, as long as the host has room.
type ThinWriter struct {
	Disk io.WriterAt
	Dir  string
}

func (w ThinWriter) WriteAt(p []byte, offset int64) (n int, err error) {
	err = sparse.CheckRoom(w.Dir, int64(len(p)))
	for part := range slices.Chunk(p, 256<<10) {
		if err == nil && !sparse.IsZero(part) {
			_, err = w.Disk.WriteAt(part, offset+int64(n))
		}
		n += len(part)
	}
	return n, err
}
