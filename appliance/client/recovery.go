package client

import (
	"context"
	"io"
	"net/http"

	"roost/appliance/api"
	"roost/images"
)

// PlanRestore returns what [Client.Restore] would change, and changes nothing.
func (c *Client) PlanRestore(ctx context.Context, backup io.Reader, key string) (*api.Restoration, error) {
	return postBackup[api.Restoration](ctx, c, "/v1/site/restore/plan", backup, key)
}

// Authorities lists the certificate authorities of the site's controllers.
func (c *Client) Authorities(ctx context.Context) ([]api.ControllerAuthority, error) {
	items, _, err := list[api.ControllerAuthority](ctx, c, "/v1/site/authorities")
	return items, err
}

// RenewAuthority installs a new PEM certificate, signed by the site's root key, for the controller CA with a key.
func (c *Client) RenewAuthority(ctx context.Context, key images.Digest, cert string) (*api.ControllerAuthority, error) {
	out := &api.ControllerAuthority{}
	want := api.ControllerAuthority{Certificate: cert}
	_, err := c.call(ctx, http.MethodPut, "/v1/site/authorities/"+string(key), want, out)
	return out, err
}
