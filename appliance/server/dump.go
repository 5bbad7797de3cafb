package server

import (
	"io"
	"net/http"
	"strconv"

	"roost/appliance/api"
	"roost/appliance/backup/dump"
	"roost/appliance/rest"
)

// dumpRoutes restore OpenStack's databases, and move their dumps between hosts and the active controller.
func (s *Server) dumpRoutes() []route {
	const dumps = "/v1/node/openstack/dump"
	restore := onBackup[api.CloudRestoration]("/v1/openstack/restore", "restoreOpenStack", nil).
		audited("restore openstack")
	restore.Stream = s.restoreCloud(restore)
	plan := onBackup[api.CloudRestoration](restore.Path+"/plan", "planOpenStackRestore", nil).
		audited("plan restore of openstack").plan()
	plan.Stream = s.restoreCloud(plan)
	return []route{
		restore, plan,
		onStream(http.MethodPut, dumps, node, "uploadOpenStackDump", s.receiveDump).
			audited("upload dump").reads("id").consuming(rest.Gzip),
		onStream(http.MethodGet, dumps, node, "downloadOpenStackDump", s.sendDump).
			reads("id").producing(rest.Gzip).activeOnly(),
	}
}

// restoreCloud returns the handler of a restore or of its plan.
func (s *Server) restoreCloud(r route) func(*call, http.ResponseWriter) error {
	return func(c *call, w http.ResponseWriter) error {
		out, err := s.cloudRestoration(c)
		if err != nil {
			s.refuse(c, r, w, err)
			return nil
		}
		rest.WriteJSON(w, out)
		return nil
	}
}

func (s *Server) cloudRestoration(c *call) (*api.CloudRestoration, error) {
	if s.config.Dumps == nil {
		return nil, errNoBackups
	}
	backup, upload, err := s.config.Backups.Upload(c.request.Body)
	if err != nil {
		return nil, err
	}
	defer upload.Close()
	content, err := s.config.Backups.Dump(backup, c.request.Header.Get(api.BackupKeyHeader))
	if err != nil {
		return nil, api.Conflict.Wrap(err)
	}
	if c.dryRun {
		return s.config.Dumps.Plan(c.ctx, *backup.OpenStack, content)
	}
	return s.config.Dumps.Restore(c.ctx, c.by, *backup.OpenStack, content)
}

func (s *Server) receiveDump(c *call, w http.ResponseWriter) error {
	if s.config.Dumps == nil {
		return errNoBackups
	}
	if c.request.ContentLength > dump.MaxSize {
		return api.Invalid.Errorf("cannot accept dump: it is larger than %d MiB", dump.MaxSize>>20)
	}
	if err := s.config.Dumps.Receive(c.ctx, c.caller.ID, c.request.URL.Query().Get("id"), c.request.Body); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func (s *Server) sendDump(c *call, w http.ResponseWriter) error {
	if s.config.Dumps == nil {
		return errNoBackups
	}
	file, err := s.config.Dumps.Staged(c.ctx, c.caller.ID, c.request.URL.Query().Get("id"))
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	startDownload(w)
	w.Header().Set("Content-Type", rest.Gzip)
	w.Header().Set("Content-Length", strconv.FormatInt(info.Size(), 10))
	io.Copy(w, file) // the host detects a failure by Content-Length
	return nil
}
