package server

import (
	"net/http"

	"roost/appliance/api"
)

func (s *Server) verificationRoutes() []route {
	const path = "/v1/site/verification"
	return []route{
		on(http.MethodGet, path, reader, "showVerification", list(s.config.Verifier.Show)),
		on(http.MethodPost, path, operator, "verifySite", submit(s.config.Verifier.Start)).
			audited("verify site").optionalBody().withDryRun().
			anySessionUnless(ifBody(func(in *api.VerificationRequest) bool { return in.Drill != "" })),
	}
}
