package client

import (
	"context"
	"net/http"
	"net/url"

	"roost/appliance/api"
)

// DataBackups lists the backups of data at the site's target.
func (c *Client) DataBackups(ctx context.Context) (*api.DataBackups, error) {
	return c.SelectDataBackups(ctx, api.DataBackupFilter{})
}

// backupsPerPage is large, because each page costs a round trip. It has about 3 MB.
const backupsPerPage = "10000"

// SelectDataBackups lists the backups of data that match a filter.
func (c *Client) SelectDataBackups(ctx context.Context, f api.DataBackupFilter) (*api.DataBackups, error) {
	query := url.Values{"limit": {backupsPerPage}}
	if f.Item != "" {
		query.Set("item", f.Item)
	}
	addAsOf(query, f.AsOf)
	if f.Newest {
		query.Set("newest", "true")
	}
	all := &api.DataBackups{}
	for {
		page, err := callFor[api.DataBackups](ctx, c, http.MethodGet, "/v1/backups?"+query.Encode(), nil)
		all.Items = append(all.Items, page.Items...)
		all.Incomplete = page.Incomplete
		if err != nil || page.Next == "" {
			return all.Select(f), err // during an update, the active controller may ignore the filter
		}
		query.Set("after", page.Next)
	}
}

// DataBackupStatus returns the status of the backups of data, with their last jobs.
func (c *Client) DataBackupStatus(ctx context.Context) (*api.DataBackupStatus, error) {
	return callFor[api.DataBackupStatus](ctx, c, http.MethodGet, "/v1/backups/status", nil)
}

// BackUpData starts a backup of all data.
func (c *Client) BackUpData(ctx context.Context) (*api.BackupJob, error) {
	return callFor[api.BackupJob](ctx, c, http.MethodPost, "/v1/backups", nil)
}

// ForgetDamagedDataBackups starts a backup of all data, which then deletes the backups that are still damaged.
func (c *Client) ForgetDamagedDataBackups(ctx context.Context) (*api.BackupJob, error) {
	return callFor[api.BackupJob](ctx, c, http.MethodPost, "/v1/backups/forget-damaged", nil)
}

// VerifyDataBackups starts a verification.
func (c *Client) VerifyDataBackups(ctx context.Context, in api.BackupVerification) (*api.BackupJob, error) {
	return callFor[api.BackupJob](ctx, c, http.MethodPost, "/v1/backups/verify", in)
}

// RestoreData starts a restore.
func (c *Client) RestoreData(ctx context.Context, in api.DataRestoreRequest) (*api.BackupJob, error) {
	return callFor[api.BackupJob](ctx, c, http.MethodPost, "/v1/backups/restores", in)
}

// DataRestores lists the recent restores.
func (c *Client) DataRestores(ctx context.Context) (*api.DataRestores, error) {
	return callFor[api.DataRestores](ctx, c, http.MethodGet, "/v1/backups/restores", nil)
}

// CancelBackupJob ends the backup, verification or restore that is in progress, and returns it.
func (c *Client) CancelBackupJob(ctx context.Context) (*api.BackupJob, error) {
	return callFor[api.BackupJob](ctx, c, http.MethodPost, "/v1/backups/cancel", nil)
}
