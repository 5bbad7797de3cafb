package server

import (
	"net/http"

	"roost/appliance/api"
	"roost/appliance/rest"
)

// recoveryRoutes plan a restore and renew controller CAs. The plan has its own path so that a misspelled query
// parameter cannot restore the site.
func (s *Server) recoveryRoutes() []route {
	const authorities = "/v1/site/authorities"
	return []route{
		onBackup[api.Restoration]("/v1/site/restore/plan", "planSiteRestore", s.planRestore).
			audited("plan restore of site").plan(),
		on(http.MethodGet, authorities, reader, "listControllerAuthorities", list(s.config.Trust.Authorities)),
		on(http.MethodPut, authorities+"/{fingerprint}", admin, "renewControllerAuthority",
			change("fingerprint", s.config.Trust.RenewAuthority)).
			audited("renew authority of controller"),
	}
}

func (s *Server) planRestore(c *call, w http.ResponseWriter) error {
	if s.config.Backups == nil {
		return errNoBackups
	}
	backup, upload, err := s.config.Backups.Upload(c.request.Body)
	if err != nil {
		return err
	}
	defer upload.Close()
	out, err := s.config.Backups.Plan(c.ctx, backup, c.request.Header.Get(api.BackupKeyHeader), c.by)
	if err != nil {
		return api.Conflict.Wrap(err)
	}
	rest.WriteJSON(w, out)
	return nil
}
