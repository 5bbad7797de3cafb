package server

import (
	"net/http"
	"slices"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/openstack"
)

func (s *Server) componentRoutes() []route {
	forOperators := []route{
		on(http.MethodPost, "/v1/components/{component}/access", reader, "getAccessToComponent", s.accessComponent).
			audited("get access to component"),
	}
	forHosts := []route{
		on(http.MethodPost, "/v1/node/components/{component}", node, "joinComponent",
			change("component", s.config.Components.Join)).
			audited("join component").maxBody(inventoryLimit).forAllHosts(),
		on(http.MethodPost, "/v1/node/claim", node, "claimVMs", s.claimVMs).
			audited("claim VMs").maxBody(inventoryLimit).leniently().forHosts(api.Personality.RunsWorkloads),
	}
	return slices.Concat(forOperators, s.bind(CephRoutes(nil)), forHosts)
}

func (s *Server) claimVMs(c *call, in *api.Claim) (*api.ClaimResult, error) {
	return openstack.Grant(c.ctx, s.config.Store, c.by, in)
}

// accessComponent issues an operator's credentials for a component.
func (s *Server) accessComponent(c *call, in *api.CredentialRequest) (*api.Credentials, error) {
	caller := component.Caller{Key: c.caller.Fingerprint, Role: c.by.Role}
	return s.config.Components.Access(c.ctx, c.by, caller, c.path("component"), in)
}
