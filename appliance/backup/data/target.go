package data

import (
	"context"
	"fmt"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// CheckOutside refuses a target that would be lost with the site.
func CheckOutside(tx *store.Tx, site *spec.SiteConfig) error {
	return checkBucket(site.Backup.S3, append(store.Placement(tx).Managers.Addresses(), site.Addresses...))
}

// CheckOwner returns an error unless a target has a repository that the site's password opens. It writes nothing.
func (m *Manager) CheckOwner(ctx context.Context, target *spec.BackupTarget) error {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	w, err := m.start(ctx, origin{from: &api.DataRepository{Target: *target}}, false)
	if err != nil {
		return fmt.Errorf("cannot check whose backups it has: %w", err)
	}
	defer w.Close()
	_, err = w.Call(worker.Request{List: true})
	return err
}
