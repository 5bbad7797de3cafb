package server

import (
	"cmp"
	"net/http"
	"strconv"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup/data"
	"roost/appliance/backup/worker"
	"roost/appliance/rest"
)

const backupFilesLimit = 5000

// fileRoutes returns the routes that read parts of a backup. Those have the data of any project.
func (a dataAPI) fileRoutes() []route {
	const get, one = http.MethodGet, "/v1/backups/{backup}"
	return []route{
		on(get, one+"/files", admin, "listFilesOfBackup", a.files).
			auditedByHandler(data.ActionBrowse).reads("path", "asOf", "after", "limit").activeOnly(),
		onStream(get, one+"/content", admin, "fetchFilesOfBackup", a.content).
			auditedByHandler(data.ActionFetch).reads("path", "asOf", "raw").producing(rest.Bytes).activeOnly(),
		onStream(get, one+"/disks/{disk}", admin, "readDiskOfBackup", a.chunk).
			audited("request disk of backup").reads("chunk", "asOf").producing(rest.Bytes).activeOnly(),
	}
}

func readAsOf(c *call) (time.Time, error) {
	text := c.request.URL.Query().Get("asOf")
	if text == "" {
		return time.Time{}, nil
	}
	asOf, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return asOf, api.Invalid.Errorf("cannot use asOf %.40q: want a time such as 2027-01-10T14:30:00Z", text)
	}
	return asOf, nil
}

func readBackupPath(c *call) (api.BackupPath, error) {
	asOf, err := readAsOf(c)
	return api.BackupPath{Backup: c.path("backup"), Path: c.request.URL.Query().Get("path"), AsOf: asOf}, err
}

func (a dataAPI) files(c *call, _ *nothing) (*api.BackupFiles, error) {
	at, err := readBackupPath(c)
	if err != nil {
		return nil, err
	}
	query := c.request.URL.Query()
	limit, err := strconv.Atoi(cmp.Or(query.Get("limit"), strconv.Itoa(backupFilesLimit)))
	if err != nil || limit < 1 || limit > backupFilesLimit {
		return nil, api.Invalid.Errorf("cannot list: want a limit between 1 and %d", backupFilesLimit)
	}
	return a.manager.Files(c.ctx, c.by, at, query.Get("after"), limit)
}

// content streams files. Once that has begun, its result is in a trailer.
func (a dataAPI) content(c *call, w http.ResponseWriter) error {
	at, err := readBackupPath(c)
	if err != nil {
		return err
	}
	raw, err := strconv.ParseBool(cmp.Or(c.request.URL.Query().Get("raw"), "false"))
	if err != nil {
		return api.Invalid.Errorf("cannot fetch files: want true or false for raw")
	}
	w.Header().Set("Content-Type", rest.Bytes)
	w.Header().Set("Cache-Control", "no-store")
	out := &flusher{w: w, timeout: data.StallTimeout}
	switch err := a.manager.Fetch(c.ctx, c.by, at, raw, out); {
	case err == nil:
		_, _ = out.Write(nil) // an empty file needs a response with trailers too
		w.Header().Set(http.TrailerPrefix+api.ContentEndTrailer, "complete")
	case out.started:
		w.Header().Set(http.TrailerPrefix+api.ContentErrorTrailer, api.Sanitize(err.Error(), 1000))
	default:
		return err
	}
	return nil
}

func (a dataAPI) chunk(c *call, w http.ResponseWriter) error {
	asOf, err := readAsOf(c)
	if err != nil {
		return err
	}
	index, err := strconv.ParseInt(c.request.URL.Query().Get("chunk"), 10, 64)
	if err != nil {
		return api.Invalid.Errorf("cannot read the disk: want the number of a chunk")
	}
	chunk := worker.Chunk{Backup: c.path("backup"), Disk: c.path("disk"), Index: index}
	content, err := a.manager.Chunk(c.ctx, asOf, chunk)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", rest.Bytes)
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Content-Length", strconv.Itoa(len(content)))
	_, _ = w.Write(content) // the client detects a failure by Content-Length
	return nil
}
