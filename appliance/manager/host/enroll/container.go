package enroll

import (
	"context"
	"os"
	"path/filepath"

	"roost/appliance/linux"
	"roost/images/durable"
	"roost/updater"
	"roost/updater/boot"
	"roost/updater/install"
	"roost/updater/labdisk"
	"roost/updater/slot"
)

// installContainer installs a lab container. It replaces the root image unless that is already the granted release.
// The files are written one by one, and all of them again after a crash.
func (i *Installer) installContainer(ctx context.Context, source *updater.Source, files []install.File) error {
	r := &source.Release
	if r.RootHash != i.Boot.RootHash {
		if err := labdisk.Open(i.Root).Replace(ctx, i.Boot.RootHash, r, source.Open); err != nil {
			return err
		}
	}
	state, err := durable.Open(filepath.Join(i.Root, linux.StateDir), 0o600)
	if err != nil {
		return err
	}
	running := slot.Installed{
		Manifest: source.Manifest, Name: r.Name, Version: r.Version, RootHash: r.RootHash, UKI: r.UKI,
		File: boot.BaseName(r.Name, string(r.Version)), Signers: r.Signers,
	}
	if err := (slot.Records{Dir: state}).Put(running, func(slot.Installed) bool { return false }); err != nil {
		return err
	}
	for _, file := range files {
		path := filepath.Join(i.Root, "var", file.Path)
		dir, err := durable.Open(filepath.Dir(path), file.Mode)
		if err == nil && file.Source != "" {
			file.Data, err = os.ReadFile(file.Source)
		}
		if err == nil {
			err = dir.Write(filepath.Base(path), file.Data)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
