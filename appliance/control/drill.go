package control

import (
	"context"
	"fmt"

	"roost/appliance/backup/data"
	"roost/appliance/manager/config"
	"roost/appliance/manager/fault/notify"
	"roost/appliance/manager/host/bmc"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// isolate removes from a restored store everything through which a copy could disturb the running site: it would
// retire the live controllers at the hub and in the operator's context, prune the backup target, send false alarms, and
// fence hosts by their BMCs. The backups of data remain readable.
func (c *Config) isolate(ctx context.Context, restored *store.Store) error {
	by := store.Actor{Name: "manager/site"}
	var site *spec.SiteRevision
	_, err := restored.Update(ctx, func(tx *store.Tx) error {
		memberships().Delete(tx, membershipKind)
		tx.Reconcile(membershipKind, "site", nil)
		trust.ForgetFleetOperators(tx, by)
		trust.ForgetAuthorities(tx)
		notify.RemoveAll(tx)
		bmc.RemoveAll(tx)
		data.Forget(tx)
		tx.Audit(by, "isolate drill", "site", "removed the membership, backup target, receivers and BMCs")
		site = store.SiteRevisions().Last(tx)
		return nil
	})
	if err == nil && site != nil && site.Config.Backup != nil {
		next := *site.Config
		next.Backup = nil
		if site.Config.DataBackup() != nil {
			readOnly := *site.Config.DataBackup()
			next.Backup = &spec.BackupTarget{Data: &readOnly}
			readOnly.ReadOnly = true
		}
		configs := config.New(config.Config{Store: restored, Host: c.Self.ID, Initial: c.Config, Log: c.Log})
		_, err = configs.ChangeSite(ctx, by, &next)
	}
	if err != nil {
		return fmt.Errorf("cannot isolate the drill from the running site: %w", err)
	}
	return nil
}
