package client

import (
	"context"
	"net/http"
	"net/url"

	"roost/appliance/api"
)

// ReleaseKeys returns the release keys that the site trusts or has revoked.
func (c *Client) ReleaseKeys(ctx context.Context) ([]api.ReleaseKey, error) {
	items, _, err := list[api.ReleaseKey](ctx, c, "/v1/release-keys")
	return items, err
}

// TrustReleaseKey adds a release key that the site's root key has endorsed.
func (c *Client) TrustReleaseKey(ctx context.Context, key *api.ReleaseKey) (*api.ReleaseKey, error) {
	out := &api.ReleaseKey{}
	_, err := c.call(ctx, http.MethodPost, "/v1/release-keys", key, out)
	return out, err
}

// RevokeReleaseKey makes the site and its hosts refuse the releases of a key.
func (c *Client) RevokeReleaseKey(ctx context.Context, id string, want api.KeyRevocation) (*api.ReleaseKey, error) {
	out := &api.ReleaseKey{}
	_, err := c.call(ctx, http.MethodPost, "/v1/release-keys/"+url.PathEscape(id)+"/revoke", want, out)
	return out, err
}
