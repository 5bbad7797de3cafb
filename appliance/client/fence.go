package client

import (
	"context"
	"net/http"
	"net/url"

	"roost/appliance/api"
)

// Fencing returns a host's heartbeats and fence.
func (c *Client) Fencing(ctx context.Context, host string) (*api.HostFencing, error) {
	out := &api.HostFencing{}
	_, err := c.call(ctx, http.MethodGet, "/v1/hosts/"+url.PathEscape(host)+"/fence", nil, out)
	return out, err
}

// Fence confirms that a host is powered off.
func (c *Client) Fence(ctx context.Context, host string) (*api.HostFencing, error) {
	out := &api.HostFencing{}
	_, err := c.call(ctx, http.MethodPost, "/v1/hosts/"+url.PathEscape(host)+"/fence", api.FenceRequest{IsOff: true}, out)
	return out, err
}
