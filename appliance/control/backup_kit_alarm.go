package control

import (
	"context"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/manager/fault"
	"roost/appliance/store"
)

// kitModule reports an outdated recovery kit.
func (c *Control) kitModule() module {
	return module{loops: []loop{{
		name: "recovery kit", reconcile: c.reportKit, watches: []string{"siteconfig", backup.KitKind},
		every: time.Minute,
	}}}
}

func (c *Control) reportKit(ctx context.Context) error {
	var changed bool
	step := func(tx *store.Tx) error {
		var conditions []api.Condition
		if kit := backup.KitStatus(tx, c.configs.BackupTarget(tx)); kit != nil && kit.Outdated {
			conditions = append(conditions, fault.NewCondition("recovery-kit-outdated", "site", nil,
				"the targets of the backups have changed since the recovery kit of "+kit.Created.Format(time.DateOnly)+
					", or its controller has left the site"))
		}
		tx.Reconcile(backup.KitKind, "site", conditions)
		changed = tx.Changed()
		return nil
	}
	if err := c.store.View(ctx, step); err != nil || !changed {
		return err
	}
	_, err := c.store.Update(ctx, step)
	return err
}
