package client

import (
	"context"
	"net/http"
	"net/url"

	"roost/appliance/api"
)

// Lock drains the workloads of a host.
func (c *Client) Lock(ctx context.Context, host string, want api.AdminRequest) (*api.AdminResult, error) {
	return c.administer(ctx, host, "lock", want)
}

// Unlock lets a host run workloads again.
func (c *Client) Unlock(ctx context.Context, host string, want api.AdminRequest) (*api.AdminResult, error) {
	return c.administer(ctx, host, "unlock", want)
}

// MoveDisks moves the local disks of a host's VMs to Ceph.
func (c *Client) MoveDisks(ctx context.Context, host string, want api.AdminRequest) (*api.AdminResult, error) {
	return c.administer(ctx, host, "move-disks", want)
}

// Shutdown requests a graceful shutdown of a host.
func (c *Client) Shutdown(ctx context.Context, host string, want api.AdminRequest) (*api.AdminResult, error) {
	return c.administer(ctx, host, "shutdown", want)
}

// ShutDownSite requests a shutdown of all hosts.
func (c *Client) ShutDownSite(ctx context.Context, want api.SiteShutdownRequest) (*api.SiteShutdown, error) {
	out := &api.SiteShutdown{}
	_, err := c.call(ctx, http.MethodPost, "/v1/site/shutdown", want, out)
	return out, err
}

func (c *Client) administer(
	ctx context.Context, host, verb string, want api.AdminRequest,
) (*api.AdminResult, error) {
	out := &api.AdminResult{}
	_, err := c.call(ctx, http.MethodPost, "/v1/hosts/"+url.PathEscape(host)+"/"+verb, want, out)
	return out, err
}

// Health returns the problems of a host.
func (c *Client) Health(ctx context.Context, host string) (*api.Health, error) {
	out := &api.Health{}
	_, err := c.call(ctx, http.MethodGet, "/v1/hosts/"+url.PathEscape(host)+"/health", nil, out)
	return out, err
}
