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

func (s *Server) backupSetupRoutes() []route {
	setUp := func(c *call, in *api.BackupSetup) (*api.BackupTargets, error) {
		if s.config.Setup == nil {
			return nil, errNoBackups
		}
		return s.config.Setup.SetUp(c.ctx, c.by, in)
	}
	createKit := func(c *call, _ *nothing) (*api.RecoveryKit, error) {
		if s.config.Setup == nil {
			return nil, errNoBackups
		}
		return s.config.Setup.CreateKit(c.ctx, c.by)
	}
	return []route{
		on(http.MethodPost, "/v1/backups/setup", admin, "setUpBackups", setUp).audited("set up backups"),
		on(http.MethodPost, "/v1/backups/kit", admin, "createRecoveryKit", createKit).audited(backup.ActionKit),
	}
}
