package client

import (
	"context"
	"net/http"
	"net/url"

	"roost/appliance/api"
)

// Inspect returns the state of ceph or kubernetes in their own terms. It takes up to 45 seconds.
func (c *Client) Inspect(ctx context.Context, component string) (*api.Inspection, error) {
	path := "/v1/components/" + url.PathEscape(component) + "/inspection"
	return callFor[api.Inspection](ctx, c, http.MethodGet, path, nil)
}
