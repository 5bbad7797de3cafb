package client

import (
	"context"
	"net/http"
	"net/url"

	"roost/appliance/api"
)

// Usage returns the current usage of the site's hosts and of Ceph.
func (c *Client) Usage(ctx context.Context) (*api.SiteUsage, error) {
	out := &api.SiteUsage{}
	_, err := c.call(ctx, http.MethodGet, "/v1/usage", nil, out)
	return out, err
}

// Graphs returns the usage of a host during one of [api.Periods].
func (c *Client) Graphs(ctx context.Context, host, period string) (*api.Graphs, error) {
	out := &api.Graphs{}
	path := "/v1/hosts/" + url.PathEscape(host) + "/graphs?period=" + url.QueryEscape(period)
	_, err := c.call(ctx, http.MethodGet, path, nil, out)
	return out, err
}
