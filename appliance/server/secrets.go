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

var errNoSecrets error = api.Conflict.Errorf("cannot manage secrets: the site has no controller yet")

func (s *Server) secretRoutes() []route {
	return []route{
		on(http.MethodGet, "/v1/site/secrets", reader, "getSecretsStatus", s.secretsStatus),
		on(http.MethodPost, "/v1/site/secrets/rotate", admin, "rotateSecrets", s.rotateSecrets).
			audited("rotate secrets").withDryRun(),
		on(http.MethodPost, "/v1/site/secrets/dismiss", admin, "dismissSecretExposures", s.dismissExposures).
			audited("dismiss exposure of secrets"),
	}
}

func (s *Server) secretsStatus(c *call, _ *nothing) (*api.SecretsStatus, error) {
	if s.config.Secrets == nil {
		return &api.SecretsStatus{}, nil
	}
	return s.config.Secrets.Status(c.ctx)
}

func (s *Server) rotateSecrets(c *call, in *api.SecretRotationRequest) (*api.SecretsStatus, error) {
	if s.config.Secrets == nil {
		return nil, errNoSecrets
	}
	return s.config.Secrets.Start(c.ctx, c.by, in)
}

func (s *Server) dismissExposures(c *call, _ *nothing) (*api.SecretsStatus, error) {
	if s.config.Secrets == nil {
		return nil, errNoSecrets
	}
	return s.config.Secrets.Dismiss(c.ctx, c.by)
}
