package control

import (
	"context"

	"roost/appliance/backup/data"
	"roost/appliance/component/ceph"
	"roost/appliance/store"
)

// cephUsers returns the access to the users of Ceph, for their backups.
func (c *core) cephUsers(ctx context.Context) (data.CephUsers, error) {
	secrets, err := c.components.Secrets(ctx, ceph.Authority{}.Name())
	if err != nil {
		return nil, err
	}
	admin := ceph.Admin{Secrets: secrets}
	err = c.store.View(ctx, func(tx *store.Tx) error {
		admin.Placement = store.Placement(tx)
		return nil
	})
	return admin, err
}
