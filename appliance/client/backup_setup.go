package client

import (
	"context"
	"net/http"

	"roost/appliance/api"
)

// SetUpBackups lets the site test a location, and then send its own backups and those of data there.
func (c *Client) SetUpBackups(ctx context.Context, in api.BackupSetup) (*api.BackupTargets, error) {
	return callFor[api.BackupTargets](ctx, c, http.MethodPost, "/v1/backups/setup", in)
}

// CreateRecoveryKit returns a recovery kit for the site's present targets.
func (c *Client) CreateRecoveryKit(ctx context.Context) (*api.RecoveryKit, error) {
	return callFor[api.RecoveryKit](ctx, c, http.MethodPost, "/v1/backups/kit", nil)
}
