package server

import (
	"net/http"

	"roost/appliance/api"
	"roost/appliance/backup/data"
)

func (s *Server) dataBackupRoutes() []route {
	const get, post, all = http.MethodGet, http.MethodPost, "/v1/backups"
	m := s.config.Data
	run := func(c *call, _ *nothing) (*api.BackupJob, error) { return m.Start(c.ctx, c.by) }
	cancel := func(c *call, _ *nothing) (*api.BackupJob, error) { return m.Cancel(c.ctx, c.by) }
	return []route{
		on(get, all, reader, "listDataBackups", list(m.List)).activeOnly(),
		on(get, all+"/status", reader, "showStatusOfDataBackups", list(m.Status)),
		on(post, all, operator, "backUpData", run).audited(data.ActionRun),
		on(post, all+"/verify", operator, "verifyDataBackups", submit(m.Verify)).
			audited(data.ActionVerify).optionalBody(),
		on(get, all+"/restores", reader, "listDataRestores", list(m.Restores)),
		// It copies the data of any project into the default one.
		on(post, all+"/restores", admin, "restoreData", submit(m.Restore)).audited(data.ActionRestore),
		on(post, all+"/cancel", admin, "cancelBackupJob", cancel).audited(data.ActionCancel),
	}
}
