package client

import (
	"context"
	"net/http"
	"net/url"

	"roost/appliance/api"
)

// Workloads returns the site's VMs and pods. A host or a kind limits them unless it is empty.
func (c *Client) Workloads(ctx context.Context, host, kind string) (*api.Workloads, error) {
	query := url.Values{"host": {host}, "kind": {kind}}
	out := &api.Workloads{}
	_, err := c.call(ctx, http.MethodGet, "/v1/workloads?"+query.Encode(), nil, out)
	return out, err
}
