package server

import (
	"encoding/json"
	"net/http"
	"reflect"

	"roost/appliance/api"
)

// recoveryRoutes plan a restore and renew the controllers' authorities. The plan has a path of its own: an earlier
// release would ignore a query parameter, and restore the site.
func (s *Server) recoveryRoutes() []route {
	const authorities = "/v1/site/authorities"
	return []route{
		{
			method: http.MethodPost, path: "/v1/site/restore/plan", access: admin, summary: "plan restore of site",
			takes: archive, stream: s.planRestore, out: reflect.TypeFor[api.Restoration](),
		},
		on(http.MethodGet, authorities, reader, "list authorities of controllers", list(s.config.Trust.Authorities)),
		on(http.MethodPut, authorities+"/{fingerprint}", admin, "renew authority of controller",
			change("fingerprint", s.config.Trust.RenewAuthority)),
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
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	json.NewEncoder(w).Encode(out) // the client is gone if this fails
	return nil
}
