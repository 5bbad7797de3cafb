package client

import (
	"context"
	"net/http"

	"roost/appliance/api"
)

// Verify starts the checks of all hosts, or a drill. It returns checks that are in progress instead of starting more.
func (c *Client) Verify(ctx context.Context, want api.VerificationRequest) (*api.Verification, error) {
	out := &api.Verification{}
	_, err := c.call(ctx, http.MethodPost, "/v1/site/verification", want, out)
	return out, err
}

// Verification returns the last verification of the site.
func (c *Client) Verification(ctx context.Context) (*api.Verification, error) {
	out := &api.Verification{}
	_, err := c.call(ctx, http.MethodGet, "/v1/site/verification", nil, out)
	return out, err
}
