package server

import (
	"net/http"

	"roost/appliance/api"
	"roost/appliance/component/volume/repair"
)

// VolumeRoutes returns the routes that repair volumes.
func VolumeRoutes(m *repair.Manager) Routes {
	request := func(c *call, _ *nothing) (*api.VolumeRepair, error) {
		return m.Request(c.ctx, c.by, c.path("pool")+"/"+c.path("image"))
	}
	return Routes{
		// The output of a repair has the names of files, so it needs the same role as logs.
		on(http.MethodGet, "/v1/volumes/repairs", operator, "listVolumeRepairs", list(m.List)).
			withoutSecrets(),
		on(http.MethodPost, "/v1/volumes/{pool}/{image}/repair", operator, "repairVolume", request).
			audited("repair volume"),
	}
}
