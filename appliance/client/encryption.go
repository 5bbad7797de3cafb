package client

import (
	"context"
	"net/http"

	"roost/appliance/api"
)

// ChangeEncryption requests a change of the encryption of a host's state partition.
func (c *Client) ChangeEncryption(ctx context.Context, host string, want api.EncryptionRequest) (*api.Host, error) {
	return callHost[api.Host](ctx, c, http.MethodPost, host, "/encryption", want)
}

// RecoveryKeys returns the recovery keys of a host. The site audits that.
func (c *Client) RecoveryKeys(ctx context.Context, host string) (*api.RecoveryKeys, error) {
	return callHost[api.RecoveryKeys](ctx, c, http.MethodPost, host, "/recovery-keys", nil)
}

// Recover makes the active controller send a sealed host its recovery key.
func (c *Client) Recover(ctx context.Context, host string, want api.RecoverRequest) (*api.SealedHost, error) {
	return callHost[api.SealedHost](ctx, c, http.MethodPost, host, "/recover", want)
}

// Reset drains and forgets a host, which then erases its disks and powers off.
func (c *Client) Reset(ctx context.Context, host string, want api.AdminRequest) (*api.AdminResult, error) {
	return callHost[api.AdminResult](ctx, c, http.MethodPost, host, "/reset", want)
}

// StoreRecoveryKeys stores the recovery keys of this host at the site.
func (c *Client) StoreRecoveryKeys(ctx context.Context, keys api.RecoveryKeys) error {
	_, err := c.call(ctx, http.MethodPut, "/v1/node/recovery-keys", keys, nil)
	return err
}
