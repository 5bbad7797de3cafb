package server

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"reflect"
	"strconv"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// filePatience is how long the transfer of a backup may take.
const filePatience = time.Hour

func sendSlowly(w http.ResponseWriter) {
	// where this is unsupported, TCP's own timeout is the limit
	http.NewResponseController(w).SetWriteDeadline(time.Now().Add(filePatience))
	w.Header().Set("Content-Type", archive)
}

var errNoBackups error = api.Conflict.Errorf("cannot do this: the site has no controller yet, only a seed")

func (s *Server) backupRoutes() []route {
	get, post := http.MethodGet, http.MethodPost
	return append(s.recoveryRoutes(), []route{
		{
			method: get, path: "/v1/site/backup", access: admin, summary: "back up site", active: true,
			stream: s.backUp, media: archive,
		},
		{
			method: post, path: "/v1/site/restore", access: admin, summary: "restore site", takes: archive,
			stream: s.restore, out: reflect.TypeFor[api.Restoration](),
		},
		{
			method: get, path: "/v1/node/backup", access: node, summary: "fetch backup to begin with",
			stream: s.handOver, media: archive,
		},
	}...)
}

// backUp sends a new backup.
func (s *Server) backUp(c *call, w http.ResponseWriter) error {
	if s.config.Backups == nil {
		return errNoBackups
	}
	at := s.config.Now().UTC()
	backup, err := s.config.Backups.Fetch(c.ctx, "fetched by "+c.by.Name)
	if err != nil {
		return err
	}
	defer backup.Close()
	info, err := backup.Stat()
	if err != nil {
		return err
	}
	sendSlowly(w)
	w.Header().Set("Content-Length", strconv.FormatInt(info.Size(), 10))
	w.Header().Set("Cache-Control", "no-store")
	if _, err := io.Copy(w, backup); err != nil {
		s.config.Log.Warn("a backup did not arrive", "caller", c.by.Name, "error", err)
		return nil // the client knows by the length
	}
	if err := s.config.Backups.Fetched(c.ctx, c.by, at); err != nil {
		s.config.Log.Warn("cannot note that a backup was fetched", "error", err)
	}
	return nil
}

// restore restores the site from the backup in the request.
func (s *Server) restore(c *call, w http.ResponseWriter) error {
	out, err := s.restoration(c)
	if err != nil { // else the restored store has the audit record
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
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	json.NewEncoder(w).Encode(out) // the client is gone if this fails
	s.config.Restored()
	return nil
}

func (s *Server) restoration(c *call) (*api.Restoration, error) {
	if s.config.Backups == nil {
		return nil, errNoBackups
	}
	if s.config.Store.Held() {
		return nil, api.Conflict.Errorf(
			"cannot restore site: the controller's release is on trial; wait until the update is committed",
		)
	}
	backup, upload, err := s.config.Backups.Upload(c.request.Body)
	if err != nil {
		return nil, err
	}
	defer upload.Close()
	if err := s.config.Backups.Keep(c.ctx, "before the site was restored"); err != nil {
		return nil, err
	}
	ctx, thaw := s.config.Store.Freeze(c.ctx)
	out, err := s.config.Backups.Restore(ctx, backup, c.request.Header.Get(api.BackupKeyHeader), c.by, "")
	if err != nil { // else it stays frozen until it is replaced
		thaw()
	}
	return out, api.Conflict.Wrap(err)
}

// handOver sends the backup that a new controller starts with.
func (s *Server) handOver(c *call, w http.ResponseWriter) error {
	if s.config.Handover == nil {
		return api.NotFound.Errorf("cannot fetch backup: only a seed gives one, to the controller that it makes")
	}
	sendSlowly(w)
	if err := s.config.Handover(w, c.caller.Cert.PublicKey); err != nil {
		s.config.Log.Warn("cannot hand over the site's backup", "error", err) // the machine sees that it is cut short
	}
	return nil
}
