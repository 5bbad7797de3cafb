package server

import (
	"net/http"

	"roost/appliance/api"
)

func (s *Server) volumeRoutes() []route {
	return []route{
		// The output of a repair has the names of files, so it needs the same role as logs.
		on(http.MethodGet, "/v1/volumes/repairs", operator, "listVolumeRepairs", list(s.config.Repairs.List)).
			withoutSecrets(),
		on(http.MethodPost, "/v1/volumes/{pool}/{image}/repair", operator, "repairVolume", s.repairVolume).
			audited("repair volume"),
	}
}

func (s *Server) repairVolume(c *call, _ *nothing) (*api.VolumeRepair, error) {
	return s.config.Repairs.Request(c.ctx, c.by, c.path("pool")+"/"+c.path("image"))
}
