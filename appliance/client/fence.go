package client

import (
	"context"
	"net/http"

	"roost/appliance/api"
)

// Fencing returns a host's heartbeats and fence.
func (c *Client) Fencing(ctx context.Context, host string) (*api.HostFencing, error) {
	return callHost[api.HostFencing](ctx, c, http.MethodGet, host, "/fence", nil)
}

// Fence confirms that a host is powered off.
func (c *Client) Fence(ctx context.Context, host string) (*api.HostFencing, error) {
	return callHost[api.HostFencing](ctx, c, http.MethodPost, host, "/fence", api.FenceRequest{IsOff: true})
}

// ForceFence orders the fence of a host, even one that sends heartbeats. It does not wait for the proof.
func (c *Client) ForceFence(ctx context.Context, host string) (*api.HostFencing, error) {
	return callHost[api.HostFencing](ctx, c, http.MethodPost, host, "/fence", api.FenceRequest{Force: true})
}
