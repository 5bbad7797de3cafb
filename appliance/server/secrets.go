package server

import (
	"context"
	"net/http"

	"roost/appliance/api"
	"roost/appliance/store"
)

// Secrets rotates the secrets of the site's components.
type Secrets interface {
	// Status returns their state, and the plan of a rotation.
	Status(context.Context) (*api.SecretsStatus, error)
	// Start begins a rotation, or only plans it.
	Start(context.Context, store.Actor, *api.SecretRotationRequest) (*api.SecretsStatus, error)
	// Dismiss records that the lost hosts have exposed no secrets.
	Dismiss(context.Context, store.Actor) (*api.SecretsStatus, error)
}

// SecretRoutes returns the routes that rotate secrets.
func SecretRoutes(m Secrets) Routes {
	status := func(c *call, _ *nothing) (*api.SecretsStatus, error) { return m.Status(c.ctx) }
	rotate := func(c *call, in *api.SecretRotationRequest) (*api.SecretsStatus, error) {
		return m.Start(c.ctx, c.by, in)
	}
	dismiss := func(c *call, _ *nothing) (*api.SecretsStatus, error) { return m.Dismiss(c.ctx, c.by) }
	read := on(http.MethodGet, "/v1/site/secrets", reader, "getSecretsStatus", status)
	read.seedResult = &api.SecretsStatus{}
	return Routes{
		read,
		on(http.MethodPost, "/v1/site/secrets/rotate", admin, "rotateSecrets", rotate).
			audited("rotate secrets").withDryRun().seedCannot("manage secrets"),
		on(http.MethodPost, "/v1/site/secrets/dismiss", admin, "dismissSecretExposures", dismiss).
			audited("dismiss exposure of secrets").seedCannot("manage secrets"),
	}
}
