package server

import (
	"context"
	"net/http"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/store"
)

// BackupSetup sets the targets of backups, and creates recovery kits.
type BackupSetup interface {
	SetUp(context.Context, store.Actor, *api.BackupSetup) (*api.BackupTargets, error)
	CreateKit(context.Context, store.Actor) (*api.RecoveryKit, error)
}

// BackupSetupRoutes returns the routes that set up backups.
func BackupSetupRoutes(m BackupSetup) Routes {
	setUp := func(c *call, in *api.BackupSetup) (*api.BackupTargets, error) { return m.SetUp(c.ctx, c.by, in) }
	createKit := func(c *call, _ *nothing) (*api.RecoveryKit, error) { return m.CreateKit(c.ctx, c.by) }
	return Routes{
		on(http.MethodPost, "/v1/backups/setup", admin, "setUpBackups", setUp).audited("set up backups"),
		on(http.MethodPost, "/v1/backups/kit", admin, "createRecoveryKit", createKit).audited(backup.ActionKit),
	}
}
