package control

import (
	"context"
	"errors"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/component"
	"roost/appliance/manager/config"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/manager/service/fence"
	"roost/appliance/manager/service/quorum"
	"roost/appliance/manager/software"
	"roost/appliance/server"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// ErrRestored stops the control plane after a restore. It restarts with the restored store.
var ErrRestored = errors.New("the site is restored")

// memberName is the etcd member name of a site's only controller. It must never change.
const memberName = "controller"

// backupModule creates backups of the site on every controller, and sends them from the active one.
func (c *Control) backupModule() module {
	send := func(ctx context.Context) error { // not a loop, because it has no time limit
		c.store.Follow(ctx, nil, 0, time.Minute, c.sendBackup)
		return nil
	}
	return module{
		routes:     server.BackupSetupRoutes(backupSetup{c}),
		run:        send,
		localLoops: []loop{{name: "backups", reconcile: c.backups.Ensure, every: time.Minute}},
	}
}

// backups returns the backup manager. Without a store, it can only restore.
func (c *Config) backups(
	s *store.Store, target func(*store.Tx) *spec.BackupTarget, dumps backup.Dumps,
) *backup.Manager {
	config := backup.Config{
		Dir: c.Dir, Name: memberName, Authority: c.Authority, NodeKey: c.hostKey, Store: s, Trial: c.trial,
		Full: c.full, Target: target, Dumps: dumps, Egress: c.egress, Allow: c.Allow, Origin: c.origin,
		Adopt: func(ctx context.Context, restored *store.Store, from *backup.Backup) error {
			if from.Drill && s == nil {
				if err := c.isolate(ctx, restored); err != nil {
					return err
				}
			}
			if from.Seed && s == nil {
				if _, err := restored.Update(ctx, c.joinFleet); err != nil {
					return err
				}
			}
			err := c.adopt(ctx, restored, s, c.stageSeedDump(from))
			if err == nil && from.Spare && s == nil {
				_, err = restored.Update(ctx, c.takeOver)
			} else if err == nil && from.Seed && s == nil {
				_, err = restored.Update(ctx, c.holdData)
			}
			return err
		},
		Now: c.Now, Log: c.Log,
	}
	if s == nil {
		config.Report = c.reportAccess
	} else {
		config.Merge = func(ctx context.Context, restored *store.Store, by store.Actor) ([]api.RestoreChange, error) {
			return c.merge(ctx, restored, s, by)
		}
	}
	return backup.New(config)
}

// adopt prepares a restored store for use by this controller. current is the site's current store, or nil. dump is
// the ID of a staged dump of OpenStack's databases, or "".
func (c *Config) adopt(ctx context.Context, restored, current *store.Store, dump string) error {
	by := store.Actor{Name: "manager/site"}
	if err := restored.Share(ctx, c.recipients()); err != nil {
		return err
	}
	if err := software.Restored(ctx, restored, by); err != nil {
		return err
	}
	if err := fence.Restored(ctx, restored, current != nil); err != nil {
		return err
	}
	_, err := restored.Update(ctx, func(tx *store.Tx) error {
		tx.RaiseEpoch(c.epoch)
		quorum.Restored(tx)
		trust.EndAllSessions(tx)
		configs := config.New(config.Config{Store: restored, Host: c.Self.ID, Initial: c.Config})
		services := c.services(restored, configs.Components, nil)
		if current == nil {
			services.Restore(tx, c.Self, c.placement, dump)
			if err := component.CheckGenerations(tx); err != nil {
				return err
			}
		}
		if enroll.ReplaceControllers(tx, c.Self, c.Config, func(h *api.Host) { services.Depart(tx, h, true) }) {
			trust.SetOnlyController(tx, c.Registry)
		}
		trust.RegisterAuthority(tx, c.Self.ID, c.Authority.Fingerprint(), c.retired)
		return nil
	})
	if err != nil || current == nil || c.dissolve == nil {
		return err
	}
	return c.dissolve(ctx) // otherwise the other controllers would keep running the old site
}

// restored stops the control plane, so that it restarts with the restored store.
func (c *Control) restored() {
	select {
	case c.restoreDone <- struct{}{}:
	default: // already stopping
	}
}
