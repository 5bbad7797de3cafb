package control

import (
	"context"
	"fmt"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/control/member"
	"roost/appliance/store"
)

// openMember opens the control plane. A member of a cluster waits for quorum, unless it was removed.
func openMember(ctx context.Context, node *member.Node, config Config) (control *Control, err error) {
	if config.membership == nil {
		return openOrRepair(ctx, config)
	}
	err = node.OpenStore(ctx, func(ctx context.Context) (err error) {
		control, err = openOrRepair(ctx, config)
		return err
	})
	return control, err
}

// openOrRepair opens the control plane, and restores a backup first if [hostID.Repair] finds that necessary.
func openOrRepair(ctx context.Context, config Config) (control *Control, err error) {
	repair := member.Repair{
		Store: config.store(), BootID: config.bootID,
		Restore: func(ctx context.Context, reason string) (*api.Restoration, error) {
			return config.backups(nil, nil, nil).Repair(ctx, reason)
		},
	}
	err = repair.Open(ctx, func(ctx context.Context) (err error) {
		control, err = Open(ctx, config)
		return err
	})
	return control, err
}

// Repaired returns the last restore if it was an automatic repair, and nil otherwise. It also returns nil on a
// controller that has joined since, and has therefore lost nothing.
func (c *Control) Repaired(ctx context.Context) *api.Restoration {
	status, err := c.backups.Status(ctx)
	if err != nil || !backup.IsAutomatic(status.Restored) || c.joinedAfter(ctx, status.Restored.Time) {
		return nil
	}
	return status.Restored
}

// joinedAfter reports whether this controller is known to have been approved after a time.
func (c *Control) joinedAfter(ctx context.Context, t time.Time) bool {
	var self *api.Host
	err := c.store.View(ctx, func(tx *store.Tx) error {
		self = store.Hosts().Get(tx, c.config.hostID())
		return nil
	})
	return err == nil && self != nil && self.Approval != nil && self.Approval.Time.After(t)
}

// dataLoss returns an error that describes the changes lost in an automatic repair, for one day after it.
func dataLoss(r *api.Restoration, now time.Time) error {
	if r == nil || now.Sub(r.Time).Abs() > 24*time.Hour {
		return nil
	}
	return fmt.Errorf(
		"the controller restored the site from its backup of %s, and later changes are lost: %s",
		r.From.Format(time.RFC3339), r.Reason,
	)
}
