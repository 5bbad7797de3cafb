package hub

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/link"
	"roost/appliance/hub/alarm"
	"roost/appliance/hub/campaign"
	"roost/appliance/hub/database"
	"roost/appliance/trust"
	"roost/images/durable"
	"roost/images/sleep"
)

// The lock of the database decides which hub is active. A marker proves that both have the same files: the active one
// writes the time to its shared directories, and then to the database, so the marker of a mere copy falls behind.

const (
	markerFile     = "shared"
	markerInterval = time.Minute
	markerLag      = 5 * time.Minute // delay that the caches of a network file system may cause
)

func sharedDirs() []string { return []string{"depot", "backups"} }

// serverRecord describes the hub that is or was last active on PostgreSQL.
type serverRecord struct {
	Key      string    `json:"key"` // public
	Marked   time.Time `json:"marked"`
	Timeline string    `json:"timeline,omitempty"`
}

// standbyState is what the active hub has observed of its standbys.
type standbyState struct {
	expected bool      // the hub was started as one itself
	seen     time.Time // zero: none since the start
	ready    bool
}

// Standby is like [Open], but waits while another hub uses the PostgreSQL database. Until it returns, it responds to
// all requests on listener with 503. It closes the listener.
func Standby(ctx context.Context, config Config, listener net.Listener) (*Hub, error) {
	defer listener.Close()
	if config.Database == "" {
		return nil, errors.New("cannot run a standby with SQLite; set --database or ROOST_HUB_DATABASE")
	}
	server := &http.Server{
		ReadHeaderTimeout: link.Timeout, IdleTimeout: link.Timeout,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "this hub is a standby", http.StatusServiceUnavailable)
		}),
	}
	var serving sync.WaitGroup
	defer serving.Wait()
	defer server.Close()
	return open(ctx, config, func(h *Hub, at database.Location) (*database.DB, error) {
		server.TLSConfig = h.portTLS()
		server.ErrorLog = slog.NewLogLogger(h.config.Log.Handler(), slog.LevelDebug)
		serving.Go(func() { server.ServeTLS(listener, "", "") }) // the hub can take over even if this fails
		h.standby.expected = true
		h.config.Log.Info("the hub is a standby until it has the database's lock", "address", listener.Addr())
		return database.Await(ctx, at, h.config.Lease, func(db *database.DB) error { return h.checkTwin(ctx, db) })
	})
}

func readServer(ctx context.Context, db *database.DB) (r serverRecord, err error) {
	err = db.Scan(ctx, []database.Table{database.Server}, func(row database.Row) error {
		return json.Unmarshal(row.Body, &r)
	})
	return r, err
}

// checkTwin returns an error unless this hub has the key and the files of the one that was active last.
func (h *Hub) checkTwin(ctx context.Context, db *database.DB) error {
	const alone = "if this is the only hub, start it once without --standby"
	active, err := readServer(ctx, db)
	if err != nil || active.Key == "" {
		return err
	}
	if active.Key != trust.ShowKey(&h.key.PublicKey) {
		return errors.New("the active hub has another key; copy its files hub.key and charter.json; " + alone)
	}
	for _, name := range sharedDirs() {
		dir := filepath.Join(h.config.Dir, name)
		text, err := os.ReadFile(filepath.Join(dir, markerFile))
		if marked, _ := time.Parse(time.RFC3339, string(text)); active.Marked.Sub(marked) > markerLag {
			return fmt.Errorf("%s is not the active hub's directory: %w; mount it from shared storage on both; %s", dir,
				cmp.Or(err, errors.New("its marker is outdated")), alone)
		}
	}
	return nil
}

// claim records this hub as the active one. It pauses the campaigns after a failover of PostgreSQL, which may have lost
// an abort.
func (h *Hub) claim(ctx context.Context) error {
	if h.config.Database == "" {
		return nil
	}
	last, err := readServer(ctx, h.db)
	if err != nil {
		return err
	}
	h.timeline = h.db.Timeline(ctx)
	for _, r := range h.campaigns {
		if last.Timeline == "" || last.Timeline == h.timeline || !campaign.Proceeds(&r.Campaign) {
			continue
		}
		next := r.Campaign
		next.State = api.Paused
		next.Changed = h.config.Now()
		next.SetReason("", "PostgreSQL has failed over, and may have lost the last changes")
		if err := h.saveRun(ctx, r, next, r.sites, h.recordState(&next)); err != nil {
			return err
		}
	}
	return h.writeMarkers(ctx)
}

func (h *Hub) writeMarkers(ctx context.Context) error {
	r := serverRecord{Key: trust.ShowKey(&h.key.PublicKey), Marked: h.config.Now().UTC(), Timeline: h.timeline}
	for _, name := range sharedDirs() {
		// Not durable.Open, which would delete the temporary files of the depot.
		path := filepath.Join(h.config.Dir, name, markerFile)
		text := []byte(r.Marked.Format(time.RFC3339))
		err := cmp.Or(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path+".new", text, 0o600))
		if err == nil {
			err = durable.Move(path+".new", path)
		}
		if err != nil { // a full disk must not keep the hub from starting
			h.config.Log.Warn("cannot write the marker for standbys", "error", err)
			r.Marked = time.Time{}
		}
	}
	return h.db.Write(ctx, database.Change{Table: database.Server, ID: "active", Value: r})
}

// keepMarkers renews the markers until ctx ends.
func (h *Hub) keepMarkers(ctx context.Context) {
	for marked := h.started; h.config.Database != "" && sleep.For(ctx, h.config.Interval); {
		if now := h.config.Now(); now.Sub(marked).Abs() >= markerInterval {
			marked = now
			_ = h.writeMarkers(ctx) // keepLock reports a lost database
		}
	}
}

// keepLock pings the database until ctx ends or that fails. It takes h.mu, so a hub that hangs with it loses the lock.
func (h *Hub) keepLock(ctx context.Context) error {
	for sleep.For(ctx, min(h.config.Lease/6, 10*h.config.Interval)) {
		if err := h.db.Ping(ctx); err != nil {
			return err
		}
		ready, _ := h.db.HasStandby(ctx) // the next ping reports a lost database
		h.mu.Lock()
		h.standby.ready = ready
		if ready {
			h.standby.seen = h.config.Now()
		}
		h.mu.Unlock()
	}
	return nil
}

func (s standbyState) String() string {
	switch {
	case s.ready:
		return "ready"
	case s.expected:
		return "missing"
	}
	return ""
}

func (h *Hub) standbyAlarms(now time.Time) []alarm.Alarm {
	raised := cmp.Or(h.standby.seen, h.started).Add(silentAfter)
	if !h.standby.expected || h.standby.ready || now.Before(raised) {
		return nil
	}
	return hubAlarm("hub-standby-missing", raised, "no other hub is ready to take over")
}
