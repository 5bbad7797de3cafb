package server

import (
	"net/http"

	"roost/appliance/api"
)

// recoveryRoutes plan a restore and renew controller CAs. The plan has its own path so that a misspelled query
// parameter cannot restore the site.
func (s *Server) recoveryRoutes() []route {
	const authorities = "/v1/site/authorities"
	return []route{
		onBackup("/v1/site/restore/plan", "planSiteRestore", s.planRestore).
			audited("plan restore of site").plan().onController(),
		on(http.MethodGet, authorities, reader, "listControllerAuthorities", list(s.config.Trust.Authorities)),
		on(http.MethodPut, authorities+"/{fingerprint}", admin, "renewControllerAuthority",
			change("fingerprint", s.config.Trust.RenewAuthority)).
			audited("renew authority of controller"),
	}
}

func (s *Server) planRestore(c *call) (*api.Restoration, error) {
	backup, upload, err := s.config.Controller.Backups.Upload(c.request.Body)
	if err != nil {
		return nil, err
	}
	defer upload.Close()
	out, err := s.config.Controller.Backups.Plan(c.ctx, backup, c.request.Header.Get(api.BackupKeyHeader), c.by)
	return out, api.Conflict.Wrap(err)
}
