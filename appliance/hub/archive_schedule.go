package hub

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/hub/alarm"
	"roost/appliance/hub/database"
	"roost/appliance/rest"
	"roost/images/durable"
	"roost/images/sleep"
)

const (
	archiveInterval = 24 * time.Hour
	archiveRetry    = time.Hour
	archiveFormat   = "hub-20060102T150405Z.backup"
)

// archives is the state of the hub's scheduled backups.
type archives struct {
	stored  []api.FleetBackup // newest first; replaced, never changed
	failure error             // error of the last attempt
}

func (a *archives) newest() api.FleetBackup {
	if len(a.stored) == 0 {
		return api.FleetBackup{}
	}
	return a.stored[0]
}

func (h *Hub) archiveRoutes() []*route {
	return []*route{
		on(http.MethodGet, "/v1/backups", reader, "listHubBackups", h.listArchives).reads("after", "limit").allGroups(),
		stream(http.MethodGet, "/v1/backups/{backup}", admin, "downloadHubBackup", rest.Bytes, h.sendArchive).
			audited("download backup").allGroups().withKey(),
	}
}

// archiveDir is beside the directories of sites, whose names are IDs.
func (h *Hub) archiveDir() string { return h.backupDir("hub") }

// readArchives returns the hub's backups, newest first. It ignores other files.
func (h *Hub) readArchives() (out []api.FleetBackup, err error) {
	entries, err := os.ReadDir(h.archiveDir())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range slices.Backward(entries) {
		at, other := time.Parse(archiveFormat, e.Name())
		if info, gone := e.Info(); other == nil && gone == nil {
			out = append(out, api.FleetBackup{Name: e.Name(), Time: at, Size: info.Size()})
		}
	}
	return out, err
}

// keepArchives backs the hub up each day until ctx ends. It waits for the warm-up, in which sites return the documents
// that a restored hub is missing.
func (h *Hub) keepArchives(ctx context.Context) {
	var tried time.Time
	for sleep.For(ctx, h.config.Interval) {
		h.mu.Lock()
		now := h.config.Now()
		stored := h.archives.stored
		h.mu.Unlock()
		recent := func(b api.FleetBackup) bool { return now.Sub(b.Time).Abs() < archiveInterval } // the clock may step
		if h.warmingUp(now) || now.Sub(tried).Abs() < archiveRetry || slices.ContainsFunc(stored, recent) {
			continue
		}
		failure := h.writeArchive(ctx, now)
		stored, err := h.trimArchives()
		tried = now
		if errors.Join(failure, err) != nil {
			h.config.Log.Error("cannot back up hub; retrying in an hour", "error", errors.Join(failure, err))
		}
		h.mu.Lock()
		h.archives = archives{stored, failure}
		h.mu.Unlock()
	}
}

func (h *Hub) writeArchive(ctx context.Context, now time.Time) error {
	if err := errors.Join(h.checkSpace(0), os.MkdirAll(h.archiveDir(), 0o700)); err != nil {
		return err
	}
	file, err := os.OpenFile(filepath.Join(h.archiveDir(), "partial"), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(file.Name()) // unless it was moved
	at := database.Location{Dir: h.config.Dir, URL: h.config.Database}
	if err := errors.Join(Backup(ctx, at, file), file.Close()); err != nil {
		return err
	}
	return durable.Move(file.Name(), filepath.Join(h.archiveDir(), now.UTC().Format(archiveFormat)))
}

// trimArchives deletes the expired backups, and returns the others.
func (h *Hub) trimArchives() ([]api.FleetBackup, error) {
	stored, err := h.readArchives()
	expired := expiredBackups(stored)
	for _, b := range expired {
		err = errors.Join(err, os.Remove(filepath.Join(h.archiveDir(), b.Name)))
	}
	return slices.DeleteFunc(stored, func(b api.FleetBackup) bool { return slices.Contains(expired, b) }), err
}

// archiveAlarms returns the alarm of a hub whose newest backup is old, or that has failed to make its first.
func (h *Hub) archiveAlarms(now time.Time) []alarm.Alarm {
	newest := h.archives.newest().Time
	failure := h.archives.failure
	raised := newest.Add(backupAge)
	text := "the newest is from " + newest.Format(time.DateOnly)
	if newest.IsZero() {
		raised = h.started.Add(warmUp)
		text = "it has none"
	}
	if h.warmingUp(now) || now.Before(raised) || newest.IsZero() && failure == nil {
		return nil
	}
	if failure != nil {
		text += ": " + failure.Error()
	}
	return hubAlarm("hub-backup-old", raised, text)
}

func (h *Hub) listArchives(c *call, _ *nothing) (*api.HubPage[api.FleetBackup], error) {
	return page(c, h.archives.stored, func(b api.FleetBackup) api.FleetBackup { return b })
}

func (h *Hub) sendArchive(c *call, w http.ResponseWriter) error {
	name := c.request.PathValue("backup")
	h.mu.Lock()
	stored := h.archives.stored
	record := h.audit(c, "hub", name)
	h.mu.Unlock()
	i := slices.IndexFunc(stored, func(b api.FleetBackup) bool { return b.Name == name || name == "latest" })
	if i < 0 {
		return api.NotFound.Errorf("cannot find backup %.70q; roost hub backups lists them, and the hub makes its "+
			"first 10 minutes after its start", name)
	}
	file, err := os.Open(filepath.Join(h.archiveDir(), stored[i].Name))
	if err != nil {
		return err
	}
	defer file.Close()
	if err := h.db.Write(c.ctx, record); err != nil {
		return err
	}
	w.Header().Set("Content-Type", rest.Bytes)
	http.ServeContent(w, c.request, "", stored[i].Time, file)
	return nil
}
