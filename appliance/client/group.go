package client

import (
	"context"
	"net/http"
	"net/url"

	"roost/appliance/api"
)

// ServiceGroups returns the site's service groups.
func (c *Client) ServiceGroups(ctx context.Context) ([]api.ServiceGroup, error) {
	var out api.List[api.ServiceGroup]
	_, err := c.call(ctx, http.MethodGet, "/v1/services", nil, &out)
	return out.Items, err
}

// ServiceGroup returns one service group.
func (c *Client) ServiceGroup(ctx context.Context, name string) (*api.ServiceGroup, error) {
	out := &api.ServiceGroup{}
	_, err := c.call(ctx, http.MethodGet, "/v1/services/"+url.PathEscape(name), nil, out)
	return out, err
}

// RequestService applies a verb, such as move, to a service group.
func (c *Client) RequestService(
	ctx context.Context, name, verb string, r api.ServiceRequest,
) (*api.ServiceGroup, error) {
	out := &api.ServiceGroup{}
	_, err := c.call(ctx, http.MethodPost, "/v1/services/"+url.PathEscape(name)+"/"+verb, r, out)
	return out, err
}
