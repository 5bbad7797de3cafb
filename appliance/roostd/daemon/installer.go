package daemon

import (
	"bytes"
	"context"
	"errors"
	"log/slog"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/backup"
	"roost/appliance/client"
	"roost/appliance/linux"
	"roost/appliance/manager/host/encryption"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/manager/software"
	"roost/images"
	"roost/updater"
	"roost/updater/install"
)

// NewInstaller returns the installer for the machine below root. It puts every file where the daemon expects it at the
// next boot.
func NewInstaller(
	root string, boot *linux.Boot, inventory func() (*api.Inventory, error), log *slog.Logger,
) *enroll.Installer {
	return &enroll.Installer{
		Root:      root,
		Boot:      boot,
		Inventory: inventory,
		Fetch: func(ctx context.Context, a *api.Assignment, site *client.Client) (*updater.Source, error) {
			keys, err := linux.ReleaseKeys(root)
			if err != nil {
				return nil, err
			}
			fetcher := &software.Fetcher{Registry: a.Registry, Transport: site.Transport(), Keys: keys}
			return fetcher.Open(ctx, a.Repository+"@"+string(a.Release))
		},
		Formatter: func(a *api.Assignment, r *images.Release, sector int) (install.Formatter, error) {
			settings, err := recoverySettings(root, a, &a.Config)
			if err != nil {
				return nil, err
			}
			m := encryption.ReadMachine(linux.Machine{Root: root}, boot)
			if err := install.CheckTPM(root, r.Drivers); err != nil && m.Blocker == "" { // r may be another release
				m.Blocker = err.Error()
			}
			return encryption.FormatterFor(m, a, r.Signers, settings.Public, sector)
		},
		Backup: fetchBackup,
		Log:    log,
	}
}

// fetchBackup downloads and verifies the backup that a new controller starts with. path is where a control plane
// without a store looks for it.
func fetchBackup(ctx context.Context, a *api.Assignment, site *client.Client) (path string, content []byte, err error) {
	var out bytes.Buffer
	if err := site.NodeBackup(ctx, &out); err != nil {
		return "", nil, err
	}
	roots, err := certificate.ParseChain([]byte(a.Root))
	if err != nil || len(roots) != 1 {
		return "", nil, errors.New("cannot check the site's backup: the grant has no root certificate")
	}
	if _, err := backup.Open(bytes.NewReader(out.Bytes()), int64(out.Len()), roots[0]); err != nil {
		return "", nil, err
	}
	return backup.PathOf(linux.ControlDir, backup.FromSeed), out.Bytes(), nil
}
