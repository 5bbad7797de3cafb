package client

import (
	"context"
	"net/http"
	"net/url"

	"roost/appliance/api"
)

// AuthorityRequest returns what the site's root key must sign before a discovered machine can become a controller.
func (c *Client) AuthorityRequest(ctx context.Context, host string) (*api.AuthorityRequest, error) {
	out := &api.AuthorityRequest{}
	_, err := c.call(ctx, http.MethodGet, "/v1/hosts/"+url.PathEscape(host)+"/authority", nil, out)
	return out, err
}

// Handover switches over to another controller, or checks that this is possible. Only Host and Check are used.
func (c *Client) Handover(ctx context.Context, want api.Handover) (*api.Handover, error) {
	out := &api.Handover{}
	_, err := c.call(ctx, http.MethodPost, "/v1/site/handover", want, out)
	return out, err
}
