package client

import (
	"context"
	"net/http"
	"net/url"

	"roost/appliance/api"
)

// Applications returns the status of the site's applications.
func (c *Client) Applications(ctx context.Context) (*api.Applications, error) {
	out := &api.Applications{}
	_, err := c.call(ctx, http.MethodGet, "/v1/applications", nil, out)
	return out, err
}

// Application returns the status of an application.
func (c *Client) Application(ctx context.Context, name string) (*api.Application, error) {
	return c.callApplication(ctx, http.MethodGet, name, "", nil)
}

// RollBackApplication changes the entry of an application to the version that [api.Application.RollbackTarget] names.
func (c *Client) RollBackApplication(
	ctx context.Context, name string, request *api.ApplicationRollback,
) (*api.Application, error) {
	return c.callApplication(ctx, http.MethodPost, name, "/rollback", request)
}

// RetryApplication installs the configured version of an application once more.
func (c *Client) RetryApplication(ctx context.Context, name string) (*api.Application, error) {
	return c.callApplication(ctx, http.MethodPost, name, "/retry", nil)
}

// RestoreApplication replaces the claims of an application by snapshots, which discards all later writes.
func (c *Client) RestoreApplication(
	ctx context.Context, name string, request *api.ApplicationRestore,
) (*api.Application, error) {
	return c.callApplication(ctx, http.MethodPost, name, "/restore", request)
}

func (c *Client) callApplication(ctx context.Context, method, name, action string, in any) (*api.Application, error) {
	out := &api.Application{}
	_, err := c.call(ctx, method, "/v1/applications/"+url.PathEscape(name)+action, in, out)
	return out, err
}
