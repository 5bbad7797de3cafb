// Package hub is the server that all sites of a fleet dial: it keeps their reports and backups, connects users to them,
// and rolls releases and orders out to them in campaigns.
//
// The hub is to sites what a controller is to hosts, but it holds no key that opens a site. Users sign every document
// that a site acts on (package charter), and their connections through the hub end at the site.
//
// The records are in memory behind one mutex, except for the large parts of orders. A change is written to the database
// before it takes effect, except for reports, which sites send again after a restart. Each second, [Hub.Run] advances
// the campaigns and the hub's alarms.
// Packages alarm and session have their own state and locks.
//
// Promises: a site is identified only by its certificate, and its report is bounded and can describe no other site.
// A controller without quorum only answers calls, and never displaces the active one.
// Every query is limited to the caller's groups. Every change by a person is audited, including refused ones. The hub
// connects only to its database, its OIDC issuer and its receivers.
//
// Only the roost command links this package, so that no image contains SQL drivers or OIDC.
package hub

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/fleet/charter"
	"roost/appliance/fleet/link"
	"roost/appliance/hub/alarm"
	"roost/appliance/hub/database"
	"roost/appliance/hub/directory"
	"roost/appliance/hub/session"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/sleep"
)

// Config configures a hub. Only Dir is required.
type Config struct {
	Dir      string // the directory has the key, the charter, the depot, the backups of sites and the SQLite database
	Database string // URL of a PostgreSQL database; empty: SQLite
	// Certificate returns the certificate for browsers; nil: a self-signed one with the hub's key.
	Certificate func() (*tls.Certificate, error)
	OIDC        *session.OIDC          // nil: users sign in only with their keys
	MaxBackup   int64                  // bytes of one backup of a site; 256 MiB if zero
	Reserve     int64                  // bytes in Dir that backups, pushes and deltas leave free; 1 GiB if zero
	Allow       func(netip.Addr) error // checks the addresses of receivers; the default refuses link-local ones
	Interval    time.Duration          // pause between rounds of campaigns and alarms; 1 s if zero
	Lease       time.Duration          // time after which a hub that hangs loses its PostgreSQL database; 30 s if zero
	Keepalive   time.Duration          // longest idle time of a link; [DefaultKeepalive] if zero, no limit if negative
	Proxies     []netip.Prefix         // reverse proxies whose header X-Forwarded-For is trusted
	Now         func() time.Time
	Log         *slog.Logger

	UpgradeDatabase bool // lets a database of release 0.4 share the parts of orders, which ends a rollback
}

// DefaultKeepalive is shorter than the default timeouts of Debian's HAProxy (50 s) and nginx (60 s).
const DefaultKeepalive = 40 * time.Second

const (
	maxSites      = 10_000
	maxHandshakes = 64
	maxDeliveries = 32 // orders that are being written to links
	maxCandidates = 8  // concurrent requests of sites without an admission
	maxBodies     = 8  // concurrent requests with a JSON body of one admitted site, on all its links
)

// Hub is an open hub.
type Hub struct {
	config     Config
	key        *ecdsa.PrivateKey
	own        *selfSigned
	db         *database.DB
	depot      *releaseDepot
	alarms     *alarm.List
	notifier   *alarm.Notifier
	sessions   session.Store
	links      *link.Listener
	handshakes chan struct{}
	candidates chan struct{}
	deliveries chan struct{}
	parts      *partCache
	started    time.Time
	timeline   string // timeline of PostgreSQL

	sharesParts bool // stored orders may refer to parts

	mu        sync.Mutex // guards the fields below, and all records that they refer to
	fleet     *charter.Fleet
	people    map[string]api.Person // people by key
	sites     map[string]*site      // sites by ID
	byName    []*site               // sorted
	machines  map[string]*machine   // machines by key
	removed   map[string]siteRecord
	unsaved   map[*site]bool // their report or last heartbeat is newer than the stored one
	diskLow   time.Time      // start of the shortage; zero if there is none
	archives  archives
	standby   standbyState
	releases  map[images.Digest]*release
	campaigns []*run // oldest first
	uploads   map[uploadKey]*upload
	audited   int64 // time of the last audit record, in nanoseconds
}

// Open opens the hub in a directory, and reads its records.
func Open(ctx context.Context, config Config) (*Hub, error) {
	return open(ctx, config, func(_ *Hub, at database.Location) (*database.DB, error) { return database.Open(ctx, at) })
}

func open(ctx context.Context, config Config, lock func(*Hub, database.Location) (*database.DB, error)) (*Hub, error) {
	config.Lease = cmp.Or(config.Lease, 30*time.Second)
	config.MaxBackup = cmp.Or(config.MaxBackup, 256<<20)
	config.Interval = cmp.Or(config.Interval, time.Second)
	config.Reserve = cmp.Or(config.Reserve, 1<<30)
	config.Keepalive = cmp.Or(config.Keepalive, DefaultKeepalive)
	if config.Now == nil {
		config.Now = time.Now
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	if config.Allow == nil {
		config.Allow = refuseLinkLocal
	}
	id, err := directory.Read(config.Dir)
	if err != nil {
		return nil, err
	}
	h := &Hub{
		config: config, key: id.Key, links: link.NewListener("link"), handshakes: make(chan struct{}, maxHandshakes),
		candidates: make(chan struct{}, maxCandidates), deliveries: make(chan struct{}, maxDeliveries),
		sites: map[string]*site{}, removed: map[string]siteRecord{}, unsaved: map[*site]bool{},
		releases: map[images.Digest]*release{}, machines: map[string]*machine{}, uploads: map[uploadKey]*upload{},
	}
	h.own = &selfSigned{key: id.Key, name: charter.Content[api.Charter](id.Charter).Name, now: config.Now}
	at := database.Location{Dir: config.Dir, URL: config.Database}
	if err := checkEngine(at); err != nil {
		return nil, fmt.Errorf("cannot open hub: %w; to change the engine, use roost hub backup and roost hub restore",
			err)
	}
	h.db, err = lock(h, at)
	if err != nil {
		return nil, err
	}
	h.started = config.Now()
	h.parts = &partCache{db: h.db}
	h.alarms = alarm.NewList(h.db, config.Now)
	h.notifier = h.newNotifier()
	if err = h.load(ctx, id.Charter); err == nil {
		_, err = h.own.get()
	}
	if err == nil {
		err = directory.SetEngine(config.Dir, at.Engine())
	}
	if err == nil {
		h.archives.stored, err = h.readArchives()
	}
	if err == nil {
		err = h.openDepot(ctx)
	}
	if err == nil {
		err = h.claim(ctx)
	}
	if err == nil {
		err = h.chooseFormat(ctx)
	}
	if err != nil {
		h.db.Close()
		return nil, fmt.Errorf("cannot open hub: %w", err)
	}
	return h, nil
}

// checkEngine refuses another database engine than the hub's, whose database would be empty or stale.
func checkEngine(at database.Location) error {
	engine, err := directory.Engine(at.Dir)
	if err != nil || engine == "" || engine == at.Engine() {
		return err
	}
	remedy := "set --database or ROOST_HUB_DATABASE"
	if at.URL != "" {
		remedy = "omit --database and ROOST_HUB_DATABASE"
	}
	return fmt.Errorf("its data is in %s, not in %s: %s (only the unit reads /etc/default/roost-hub)",
		engine, at.Engine(), remedy)
}

// load reads the database. initial is the charter in the directory, which counts unless the database has a newer one.
func (h *Hub) load(ctx context.Context, initial *api.SignedDocument) error {
	var stored fleetRecord
	loaders := map[database.Table]func(database.Row) error{
		database.Documents: func(row database.Row) error { return json.Unmarshal(row.Body, &stored) },
		database.Sites:     h.loadSite, database.Reports: h.loadReport, database.Marks: h.alarms.Load,
		database.Releases: into(h.releases), database.Receivers: h.notifier.Load,
		database.Campaigns: h.loadCampaign, database.CampaignSites: h.loadCampaignSite, database.Orders: h.loadOrder,
	}
	tables := slices.DeleteFunc(database.Tables(), func(table database.Table) bool { return loaders[table] == nil })
	err := h.db.Scan(ctx, tables, func(row database.Row) error { return loaders[row.Table](row) })
	if err != nil {
		return err
	}
	stored.Charter, err = newestCharter(initial, stored.Charter)
	if err != nil {
		return err
	}
	f, err := charter.Open(initial.Key, stored.FleetDocuments)
	if err != nil {
		return err
	}
	f = f.Remember(stored.Changes)
	if f.Charter.HubKey != trust.ShowKey(&h.key.PublicKey) {
		return errors.New("the fleet's charter names another hub key")
	}
	h.setFleet(f)
	h.sortSites()
	h.sortCampaigns()
	for _, s := range h.byName { // the marks of release 0.4 have no severity
		if err := h.alarms.Observe(ctx, s.alarms); err != nil {
			return err
		}
	}
	return errors.Join(h.loadBackups(), h.db.Write(ctx, documentsChange(f)))
}

// into returns a loader that decodes each record into a map.
func into[K ~string, V any](records map[K]V) func(database.Row) error {
	return func(row database.Row) error {
		var value V
		err := json.Unmarshal(row.Body, &value)
		records[K(row.ID)] = value
		return err
	}
}

// Run serves on listener until ctx ends or the database is lost, and closes the hub. The listener should not send TCP
// keepalives, which would double the traffic of an idle link.
func (h *Hub) Run(ctx context.Context, listener net.Listener) error {
	defer h.db.Close()
	defer h.depot.Close()
	if err := h.db.Lease(ctx, h.config.Lease); err != nil {
		return fmt.Errorf("cannot reach the hub's database: %w", err)
	}
	group, running := errgroup.WithContext(ctx)
	outer, inner := h.servers(running)
	for _, serve := range []func() error{
		func() error { return outer.ServeTLS(listener, "", "") }, func() error { return inner.Serve(h.links) },
	} {
		group.Go(func() error {
			if err := serve(); !errors.Is(err, http.ErrServerClosed) {
				return fmt.Errorf("cannot serve: %w", err)
			}
			return nil
		})
	}
	group.Go(func() error {
		<-running.Done()
		return errors.Join(outer.Close(), inner.Close())
	})
	group.Go(func() error { return h.keepLock(running) })
	group.Go(func() error { return h.db.Watch(running, h.config.Lease) })
	group.Go(func() error { h.keepMarkers(running); return nil })
	group.Go(func() error { h.reconcile(running); return nil })
	group.Go(func() error { h.makeDeltas(running); return nil })
	group.Go(func() error { h.notifier.Run(running); return nil })
	group.Go(func() error { h.keepArchives(running); return nil })
	err := group.Wait()
	h.mu.Lock()
	for _, s := range h.sites {
		if s.link != nil {
			h.unsaved[s] = true
		}
	}
	h.mu.Unlock()
	return cmp.Or(err, h.saveReports(ctx))
}

// servers returns the server of the port, and that of the links inside it.
func (h *Hub) servers(ctx context.Context) (outer, inner *http.Server) {
	server := func(handler http.Handler) *http.Server {
		return &http.Server{
			Handler: handler, ReadHeaderTimeout: link.Timeout, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 32 << 10,
			ErrorLog:    slog.NewLogLogger(h.config.Log.Handler(), slog.LevelDebug),
			BaseContext: func(net.Listener) context.Context { return ctx }, ConnContext: withPeer,
		}
	}
	handler := h.apiHandler()
	outer = server(h.forwarded(h.portHandler(handler)))
	inner = server(handler)
	inner.HTTP2 = link.HTTP2()
	outer.TLSConfig = h.portTLS()
	return outer, inner
}

// acceptLink upgrades a request to a link.
func (h *Hub) acceptLink(w http.ResponseWriter, r *http.Request) {
	queue, cancel := context.WithTimeout(r.Context(), link.Timeout/2)
	defer cancel()
	select {
	case h.handshakes <- struct{}{}:
	case <-queue.Done():
		http.Error(w, "the hub is busy", http.StatusServiceUnavailable)
		return
	}
	// The limit is for CPU time. A peer that is slow, or never completes its handshake, must not keep others waiting.
	release := sync.OnceFunc(func() { <-h.handshakes })
	defer time.AfterFunc(100*time.Millisecond, release).Stop()
	var conn net.Conn
	own, err := h.own.get()
	if err == nil {
		conn, err = link.Accept(w, r, own, h.config.Keepalive)
	}
	release()
	if err == nil {
		err = h.links.Offer(context.WithoutCancel(r.Context()), conn)
	}
	if err != nil {
		h.config.Log.Debug("cannot accept link", "source", r.RemoteAddr, "error", err)
	}
}

// reconcile runs the periodic work until ctx ends.
func (h *Hub) reconcile(ctx context.Context) {
	var tidied time.Time
	for sleep.For(ctx, h.config.Interval) {
		err := errors.Join(h.Ensure(ctx), h.saveReports(ctx))
		if now := h.config.Now(); now.Sub(tidied) >= time.Hour && !h.warmingUp(now) {
			tidied = now
			err = errors.Join(err, h.tidy(ctx))
		}
		if err != nil {
			h.config.Log.Error("reconcile failed; retrying", "error", err)
		}
	}
}

// Ensure advances the campaigns and the hub's alarms once.
func (h *Hub) Ensure(ctx context.Context) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.config.Now()
	h.dropStaleLinks(now)
	h.endRevokedCalls(now)
	err := h.advanceCampaigns(ctx, now)
	h.alarms.SetOwn(slices.Concat(h.ownAlarms(now), h.diskAlarms(now), h.archiveAlarms(now), h.standbyAlarms(now)))
	return err
}

// tidy deletes expired records.
func (h *Hub) tidy(ctx context.Context) error {
	h.mu.Lock()
	now := h.config.Now()
	active := h.activeAlarms(&api.Person{}, nil)
	h.trimUploads(now)
	err := errors.Join(h.alarms.Trim(ctx, active), h.trimCampaigns(ctx), h.trimParts(ctx), h.trimBackups(now))
	h.mu.Unlock()
	err = errors.Join(err, h.trimPackages(ctx))
	return errors.Join(err, h.db.TrimAudit(ctx, auditID(now.Add(-auditRetention).UnixNano())), h.depot.sweep())
}
