package client

import (
	"context"
	"net/http"
	"net/url"

	"roost/appliance/api"
)

// RegistryImages returns the container images in the site's registry.
func (c *Client) RegistryImages(ctx context.Context) (*api.RegistryImages, error) {
	out := &api.RegistryImages{}
	_, err := c.call(ctx, http.MethodGet, "/v1/registry/images", nil, out)
	return out, err
}

// DeleteRegistryImage deletes an image with all its tags, unless a pod uses it.
func (c *Client) DeleteRegistryImage(ctx context.Context, id string) error {
	_, err := c.call(ctx, http.MethodDelete, "/v1/registry/images/"+url.PathEscape(id), nil, nil)
	return err
}
