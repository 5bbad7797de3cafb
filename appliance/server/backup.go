package server

import (
	"errors"
	"io"
	"net/http"
	"reflect"
	"strconv"
	"time"

	"roost/appliance/api"
	"roost/appliance/rest"
	"roost/appliance/store"
)

// transferTimeout limits the download of a backup.
const transferTimeout = time.Hour

func startDownload(w http.ResponseWriter) {
	// If deadlines are unsupported, the TCP timeout applies.
	http.NewResponseController(w).SetWriteDeadline(time.Now().Add(transferTimeout))
	w.Header().Set("Content-Type", rest.Zip)
}

func (s *Server) backupRoutes() []route {
	get := http.MethodGet
	restore := onStream(http.MethodPost, "/v1/site/restore", admin, "restoreSite", s.restore).
		audited("restore site").consuming(rest.Zip).onController()
	restore.Header = api.BackupKeyHeader
	restore.Out = reflect.TypeFor[api.Restoration]()
	return []route{
		onStream(get, "/v1/site/backup", admin, "backUpSite", s.backUp).
			auditedByHandler("back up site").producing(rest.Zip).activeOnly().onController(),
		restore,
		onStream(get, "/v1/node/backup", node, "fetchBackupToBeginWith", s.sendSeedBackup).producing(rest.Zip),
	}
}

// onBackup returns a route to which an admin uploads a backup of the site.
func onBackup[Out any](path, id string, f func(*call) (Out, error)) route {
	r := onUpload(http.MethodPost, path, admin, id, rest.Zip, f)
	r.Header = api.BackupKeyHeader
	return r
}

// backUp sends a new backup.
func (s *Server) backUp(c *call, w http.ResponseWriter) error {
	at := s.config.Now().UTC()
	backup, err := s.config.Controller.Backups.Fetch(c.ctx, "fetched by "+c.by.Name)
	if err != nil {
		return err
	}
	defer backup.Close()
	info, err := backup.Stat()
	if err != nil {
		return err
	}
	startDownload(w)
	w.Header().Set("Content-Length", strconv.FormatInt(info.Size(), 10))
	w.Header().Set("Cache-Control", "no-store")
	if _, err := io.Copy(w, backup); err != nil {
		s.config.Log.Warn("cannot send backup", "caller", c.by.Name, "error", err)
		return nil // the client detects this by Content-Length
	}
	if err := s.config.Controller.Backups.RecordDownload(c.ctx, c.by, at); err != nil {
		s.config.Log.Warn("cannot record the download of a backup", "error", err)
	}
	return nil
}

// restore restores the site from the backup in the request.
func (s *Server) restore(c *call, w http.ResponseWriter) error {
	out, err := s.restoration(c)
	if err != nil { // on success, the audit record is in the restored store
		result := "fault"
		if p := (*api.Problem)(nil); errors.As(err, &p) {
			result = string(p.Kind)
		}
		_, auditErr := s.config.Store.Update(c.ctx, func(tx *store.Tx) error {
			tx.AuditResult(c.by, "restore site", "site", result, err.Error())
			return nil
		})
		if auditErr != nil {
			s.config.Log.Error("cannot audit", "error", auditErr)
		}
		return err
	}
	rest.WriteJSON(w, out)
	s.config.Controller.Restored()
	return nil
}

func (s *Server) restoration(c *call) (*api.Restoration, error) {
	if s.config.Store.Held() {
		return nil, api.Conflict.Errorf(
			"cannot restore site: the controller's release is on trial; wait until the update is committed",
		)
	}
	backup, upload, err := s.config.Controller.Backups.Upload(c.request.Body)
	if err != nil {
		return nil, err
	}
	defer upload.Close()
	if err := s.config.Controller.Backups.Create(c.ctx, "before the site was restored"); err != nil {
		return nil, err
	}
	ctx, thaw := s.config.Store.Freeze(c.ctx)
	out, err := s.config.Controller.Backups.Restore(ctx, backup, c.request.Header.Get(api.BackupKeyHeader), c.by, "")
	if err != nil { // on success, the store stays frozen until it is replaced
		thaw()
	}
	return out, api.Conflict.Wrap(err)
}

// sendSeedBackup sends the backup from which a seed's new controller starts.
func (s *Server) sendSeedBackup(c *call, w http.ResponseWriter) error {
	if s.config.SeedBackup == nil {
		return api.NotFound.Errorf("cannot fetch backup: only a seed serves one, to the controller that it installs")
	}
	startDownload(w)
	if err := s.config.SeedBackup(w, c.caller.Cert.PublicKey); err != nil {
		s.config.Log.Warn("cannot send the seed's backup", "error", err) // the machine detects the truncation
	}
	return nil
}
