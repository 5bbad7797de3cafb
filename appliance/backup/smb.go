//go:build linux

package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"roost/appliance/backup/smb"
	"roost/appliance/linux/egress"
	"roost/appliance/spec"
)

// withSMB calls use with a directory of an SMB share, which it creates if necessary.
func (m *Manager) withSMB(ctx context.Context, to *spec.SMBShare, use func(folder) error) (err error) {
	defer func() { // a faulty server must not crash each active controller in turn
		if cause := recover(); cause != nil {
			err = fmt.Errorf("cannot decode the server's response: %v", cause)
		}
	}()
	share, err := smb.Mount(ctx, egress.Guard{Allow: m.config.Allow}, to)
	if err != nil {
		return err
	}
	defer share.Close()
	defer context.AfterFunc(ctx, func() { share.Close() })()
	if to.Path != "" {
		if err = share.MkdirAll(to.Path, 0o700); err != nil {
			err = stepFailed("create a directory", err)
		}
	}
	if err == nil {
		err = use(smbFolder{share, to.Path})
	}
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w; allow %s to read, write and delete there", err, to.Username)
	}
	return err
}

type smbFolder struct {
	share *smb.Share
	dir   string
}

func (f smbFolder) open(name string, flag int) (folderFile, error) {
	return f.share.OpenFile(path.Join(f.dir, name), flag, 0o600)
}

func (f smbFolder) files() (names []string, err error) {
	entries, err := f.share.ReadDir(f.dir)
	for _, e := range entries {
		if e.Mode().IsRegular() {
			names = append(names, e.Name())
		}
	}
	return names, err
}

func (f smbFolder) rename(from, to string) error {
	return f.share.Rename(path.Join(f.dir, from), path.Join(f.dir, to))
}

func (f smbFolder) remove(name string) error { return f.share.Remove(path.Join(f.dir, name)) }
