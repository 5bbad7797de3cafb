package server

import (
	"io"
	"net/http"
	"strconv"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/backup/dump"
	"roost/appliance/rest"
)

type dumpAPI struct {
	dumps   *dump.Manager
	backups *backup.Manager
}

// DumpRoutes restore OpenStack's databases, and move their dumps between hosts and the active controller.
func DumpRoutes(dumps *dump.Manager, backups *backup.Manager) Routes {
	a := dumpAPI{dumps, backups}
	const path = "/v1/node/openstack/dump"
	return Routes{
		onBackup("/v1/openstack/restore", "restoreOpenStack", a.cloudRestoration).audited("restore openstack"),
		onBackup("/v1/openstack/restore/plan", "planOpenStackRestore", a.cloudRestoration).
			audited("plan restore of openstack").plan(),
		onStream(http.MethodPut, path, node, "uploadOpenStackDump", a.receiveDump).
			audited("upload dump").reads("id").consuming(rest.Gzip),
		onStream(http.MethodGet, path, node, "downloadOpenStackDump", a.sendDump).
			reads("id").producing(rest.Gzip).activeOnly(),
	}
}

func (a dumpAPI) cloudRestoration(c *call) (*api.CloudRestoration, error) {
	backup, upload, err := a.backups.Upload(c.request.Body)
	if err != nil {
		return nil, err
	}
	defer upload.Close()
	content, err := a.backups.Dump(backup, c.request.Header.Get(api.BackupKeyHeader))
	if err != nil {
		return nil, api.Conflict.Wrap(err)
	}
	if c.dryRun {
		return a.dumps.Plan(c.ctx, *backup.OpenStack, content)
	}
	return a.dumps.Restore(c.ctx, c.by, *backup.OpenStack, content)
}

func (a dumpAPI) receiveDump(c *call, w http.ResponseWriter) error {
	if c.request.ContentLength > dump.MaxSize {
		return api.Invalid.Errorf("cannot accept dump: it is larger than %d MiB", dump.MaxSize>>20)
	}
	if err := a.dumps.Receive(c.ctx, c.caller.ID, c.request.URL.Query().Get("id"), c.request.Body); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func (a dumpAPI) sendDump(c *call, w http.ResponseWriter) error {
	file, err := a.dumps.Staged(c.ctx, c.caller.ID, c.request.URL.Query().Get("id"))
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
