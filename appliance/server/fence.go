package server

import (
	"net/http"

	"roost/appliance/manager/service/fence"
)

// FenceRoutes returns the routes that fence hosts.
func FenceRoutes(m *fence.Manager) Routes {
	const path = "/v1/hosts/{host}/fence"
	return Routes{
		on(http.MethodGet, path, reader, "showFencingOfHost", show("host", m.Show)),
		on(http.MethodPost, path, operator, "fenceHost", change("host", m.Fence)).audited("fence host"),
	}
}
