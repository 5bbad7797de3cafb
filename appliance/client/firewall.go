package client

import (
	"context"
	"net/http"
	"net/url"

	"roost/appliance/api"
)

// Firewall returns the effective rules of a host's firewall, and the traffic that they denied.
func (c *Client) Firewall(ctx context.Context, host string) (*api.FirewallStatus, error) {
	out := &api.FirewallStatus{}
	_, err := c.call(ctx, http.MethodGet, "/v1/hosts/"+url.PathEscape(host)+"/firewall", nil, out)
	return out, err
}
