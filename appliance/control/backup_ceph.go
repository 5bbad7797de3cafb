package control

import (
	"context"

	"roost/appliance/backup/data"
	"roost/appliance/component/ceph"
	"roost/appliance/component/ceph/admin"
	"roost/appliance/store"
)

// cephUsers returns the access to the users of Ceph, for their backups.
func (c *core) cephUsers(ctx context.Context) (data.CephUsers, error) {
	secrets, err := c.components.Secrets(ctx, ceph.Authority{}.Name())
	if err != nil {
		return nil, err
	}
	access := admin.Access{Secrets: secrets}
	err = c.store.View(ctx, func(tx *store.Tx) error {
		access.Placement = store.Placement(tx)
		return nil
	})
	return access, err
}
