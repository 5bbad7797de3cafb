package server

import (
	"net/http"

	"roost/appliance/api"
	"roost/appliance/manager/service/verify"
)

// VerificationRoutes returns the routes of roost site verify.
func VerificationRoutes(m *verify.Manager) Routes {
	const path = "/v1/site/verification"
	return Routes{
		on(http.MethodGet, path, reader, "showVerification", list(m.Show)),
		on(http.MethodPost, path, operator, "verifySite", submit(m.Start)).
			audited("verify site").optionalBody().withDryRun().
			anySessionUnless(ifBody(func(in *api.VerificationRequest) bool { return in.Drill != "" })),
	}
}
