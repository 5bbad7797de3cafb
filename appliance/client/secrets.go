package client

import (
	"context"
	"net/http"

	"roost/appliance/api"
)

// SecretsStatus returns the state of the components' secrets.
func (c *Client) SecretsStatus(ctx context.Context) (*api.SecretsStatus, error) {
	out := &api.SecretsStatus{}
	_, err := c.call(ctx, http.MethodGet, "/v1/site/secrets", nil, out)
	return out, err
}

// RotateSecrets starts or plans a rotation of the components' secrets.
func (c *Client) RotateSecrets(ctx context.Context, want api.SecretRotationRequest) (*api.SecretsStatus, error) {
	out := &api.SecretsStatus{}
	_, err := c.call(ctx, http.MethodPost, "/v1/site/secrets/rotate", want, out)
	return out, err
}

// DismissSecretExposures records that the lost hosts were not stolen.
func (c *Client) DismissSecretExposures(ctx context.Context) (*api.SecretsStatus, error) {
	out := &api.SecretsStatus{}
	_, err := c.call(ctx, http.MethodPost, "/v1/site/secrets/dismiss", nil, out)
	return out, err
}
