// Package control is the control plane of a site in one process: store, managers, API, depot and boot server.
//
// [Open] puts it together from a [Config], in the order in which the parts depend on each other. Its managers are one
// list: each has a function that compares what is wanted with the facts, and a pace. An installed controller runs it as
// a program of its own, [Run]; the seed, which makes a site's first controller, opens the same control plane with the
// site's root key and a selector in place of an operator's approval.
//
// Promises: a control plane that cannot run does not stop the host on which it runs, and says why in a file that the
// host reads; a store that was there once is never replaced by an empty one; while an update is on trial, the store
// keeps the form that the release before can open.
package control

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/component"
	"roost/appliance/config"
	"roost/appliance/control/member"
	"roost/appliance/enrol"
	"roost/appliance/fault"
	"roost/appliance/fault/message"
	"roost/appliance/host"
	"roost/appliance/journal"
	"roost/appliance/linux"
	"roost/appliance/quorum"
	"roost/appliance/server"
	"roost/appliance/software"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/depot"
	"roost/images/durable"
	"roost/pxe"
)

// Config is what a control plane is made of.
type Config struct {
	Dir       string // holds the store and, unless Depot names another place, the depot
	Depot     string // OCI layout directory with the site's releases; Dir/depot when empty
	Authority *trust.Authority
	Site      api.Site     // what is recorded: at the first start, or, on the seed, at each
	Self      *api.Host    // this controller's own record at the first start; nil on the seed
	Config    *spec.Config // and its configuration
	Registry  string       // base URL that machines pull from
	// releases must be signed by one of them to be pushed, rolled out or installed; nil: only hosts judge
	Keys      []*ecdsa.PublicKey
	Addresses []net.IP     // in the server's certificate
	Enrol     enrol.Config // Configure (on a seed), Auto, Restore and Limits are taken from it
	// Handover writes the backup that a seed's controller starts with, encrypted for the holder of a key; nil: none
	Handover func(w io.Writer, to crypto.PublicKey) error
	Beat     time.Duration
	Offline  time.Duration          // silence after which a host is offline; 6 beats when zero
	Allow    func(netip.Addr) error // judges the addresses of receivers of alarms, as [message.Config] has it
	Now      func() time.Time
	Log      *slog.Logger

	dissolve   func(context.Context) error // ends the votes of the other controllers; nil: there never are any
	peers      *software.Peers             // the other controllers' depots; nil on a seed
	membership *member.Membership          // among several controllers; nil: this is the only one
	own        bool                        // the depot belongs to this control plane alone
	existing   bool                        // a missing store is a lost one
	trial      bool                        // of this release: the one before must be able to open the store again
	ends       func(error)                 // called when the store's engine is about to end this process; may be nil
	full       func() error                // why nothing may be pushed now; nil: there is always room
	retired    []images.Digest             // authorities of controllers before this one
	epoch      int64                       // highest that this host has accepted; 0: unknown
	node       *ecdsa.PrivateKey           // of this controller as a host
	boot       string                      // id of the machine's boot
	watchdog   *linux.Watchdog             // nil: none

	listen func() (net.Listener, error) // for the API while Open waits for quorum; nil: nothing runs meanwhile
}

// Control is the control plane of a site in this process.
type Control struct {
	config     Config
	store      *store.Store
	depot      *depot.Depot
	releases   *Depot
	configs    *config.Manager
	trust      *trust.Manager
	enrol      *enrol.Manager
	host       *host.Manager
	before     predecessor
	software   *software.Manager
	components *component.Manager
	faults     *fault.Manager
	messages   *message.Manager
	server     *server.Server
	roster     *roster
	mirror     *software.Mirror // nil on a seed
	backups    *backup.Manager  // nil on a seed
	quorum     *quorum.Manager  // nil on a seed
	boots      *provisioner     // nil on a seed

	found atomic.Pointer[[]api.Condition] // on this host; nil: not looked yet

	over     chan struct{} // the site was restored
	grows    chan struct{} // another controller wants to join
	managers []manager     // of the active controller
	local    []manager     // of every controller
	beside   []func(context.Context) error
}

// Open opens the store, for which one of several controllers needs quorum, and builds the managers and the server.
func Open(ctx context.Context, config Config) (c *Control, err error) {
	if config.Depot == "" {
		config.Depot = filepath.Join(config.Dir, "depot")
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	if err := os.MkdirAll(config.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("cannot open control plane: %w", err)
	}
	if config.membership == nil { // a member of several opens as that, with or without a Unit
		if config.membership, err = member.Load(config.Dir); err != nil {
			return nil, err
		}
	}
	c = &Control{config: config, over: make(chan struct{}, 1), grows: make(chan struct{}, 1)}
	defer func(opened *Control) { // c is nil by then
		if err != nil {
			opened.Close()
		}
	}(c)
	if _, err = store.SwapRestored(config.Dir); err != nil {
		return nil, err
	}
	if c.store, err = config.openStore(ctx); err != nil {
		return nil, err
	}
	if c.store.Leads() {
		err = c.begin(ctx)
	} else {
		err = c.joined(ctx)
	}
	if err == nil {
		err = c.assemble(ctx)
	}
	if err != nil {
		return nil, err
	}
	return c, nil
}

// assemble builds the managers and the server on the store, in the order in which they depend on each other.
func (c *Control) assemble(ctx context.Context) (err error) {
	config := c.config
	if c.depot, err = depot.Open(ctx, "oci:"+config.Depot, depot.Options{Create: true}); err != nil {
		return err
	}
	c.releases = NewDepot(c.depot, config.Depot, config.Keys)
	registry, err := depot.NewRegistry(config.Depot, depot.RegistryConfig{
		Allow:   c.hasRoom, // package server has decided before who may
		Admit:   c.releases.trusted,
		Arrived: func(ctx context.Context, release images.Digest) error { return c.software.Arrived(ctx, release) },
		Withdraw: func(ctx context.Context, release images.Digest, remove func() error) error {
			return c.software.Withdraw(ctx, release, remove)
		},
		Logger: config.Log,
	})
	if err != nil {
		return err
	}
	c.roster = &roster{store: c.store, log: config.Log}
	c.trust = trust.New(c.store, config.Authority)
	if err := c.trust.LoadAuthority(ctx); err != nil {
		config.Log.Warn("cannot load the renewed authority", "error", err)
	}
	c.configs = c.newConfigs()
	var releases, choice software.Depot = c.releases, c.releases // of this controller, and of the site
	if config.own {
		releases = ownDepot{c.releases}
		c.mirror = software.NewMirror(software.MirrorConfig{
			Store: c.store, Depot: releases, To: c.depot, Peers: config.peers, Trusted: c.releases.trusted,
			Room: config.full, Now: config.Now, Log: config.Log,
		})
		choice = c.mirror
	}
	e := config.Enrol
	if e.Configure == nil && config.Self != nil {
		e.Configure = c.configs.Admit
	}
	e.Choosing = &sync.Mutex{}
	e.Store, e.Authority, e.Depot, e.Registry = c.store, config.Authority, choice, config.Registry
	e.Now, e.Log = config.Now, config.Log
	e.Removable = c.removable
	c.enrol = enrol.New(e)
	c.host = host.New(host.Config{
		Store: c.store, Beat: config.Beat, Offline: config.Offline, Now: config.Now, Log: config.Log,
	})
	var safeguard func(context.Context) error
	if config.own {
		config.dissolve = func(ctx context.Context) error { return c.quorum.Dissolve(ctx) }
		c.backups = config.backups(c.store, c.configs.BackupTarget)
		safeguard = func(ctx context.Context) error { return c.backups.Safeguard(ctx, "before an update") }
		c.quorum = c.newQuorum()
	}
	c.software = software.New(
		software.Config{
			Controllers: c.controllers, Handover: c.store.Handover, Peers: config.peers,

			Store:     c.store,
			Depot:     releases,
			Site:      choice,
			Choosing:  e.Choosing,
			Safeguard: safeguard,
			Now:       config.Now,
			Log:       config.Log,
		},
	)
	c.components = component.New(
		component.Config{
			Store: c.store, Authorities: authorities(config.Authority), Site: c.configs.Components, Now: config.Now,
			Log: config.Log,
		},
	)
	c.faults = c.newFaults()
	c.messages = message.New(message.Config{Store: c.store, Allow: config.Allow, Log: config.Log})
	c.listManagers()
	c.server = c.newServer(registry, choice)
	return nil
}

// listManagers gives each manager its pace.
func (c *Control) listManagers() {
	c.managers = []manager{
		{
			name: "configuration", ensure: c.configs.Ensure, follows: []string{"siteconfig", "config"},
			pause: time.Second, every: time.Hour,
		},
		{name: "enrolment", ensure: c.enrol.Ensure, every: time.Minute, takeOver: c.enrol.TakeOver},
		{name: "hosts", ensure: c.host.Ensure, every: time.Second, takeOver: c.host.TakeOver},
		{
			name: "updates", ensure: c.software.Ensure, follows: []string{"host", "update", "alarm"},
			pause: 20 * time.Millisecond, every: 10 * time.Second, takeOver: c.software.TakeOver,
		},
		{name: "copies", ensure: c.software.CountCopies, every: 5 * time.Second},
		{name: "releases", ensure: c.software.Tidy, every: time.Minute},
	}
	c.local = []manager{{ // so that the next active controller knows at once
		name: "boot server", ensure: c.roster.Ensure, follows: []string{"host", "site", "config"},
		pause: 100 * time.Millisecond, every: time.Minute,
	}}
	if c.config.own {
		c.managers = append(c.managers, manager{
			name: "controllers", ensure: c.ensureControllers, follows: []string{"vote", "host"}, pause: time.Second,
			every: 5 * time.Second,
		})
		c.managers = append(c.managers, manager{name: "authorities", ensure: c.recordAuthorities, every: time.Minute})
		c.local = append(c.local, manager{
			name: "own authority", ensure: c.trust.LoadAuthority, follows: []string{trust.AuthorityCertificateKind},
			every: time.Hour,
		})
		c.managers = append(c.managers, c.watchFaults()...)
		c.Beside(c.logFailover)
		c.local = append(c.local, c.watchSelf(), manager{name: "backups", ensure: c.backups.Ensure, every: time.Minute})
	}
}

func (c *Control) newConfigs() *config.Manager {
	out := config.Config{Store: c.store, Founded: c.config.Config, Restarts: plannedRestarts, Log: c.config.Log}
	if c.config.Self != nil {
		out.Host = c.config.Self.ID
	}
	return config.New(out)
}

// hasRoom refuses pushes while the disk is short of room.
func (c *Control) hasRoom(_ *http.Request, push bool, _ string) error {
	if !push || c.config.full == nil {
		return nil
	}
	return c.config.full()
}

// newServer makes the server of the site's API. Its certificate outlives a restart, unless the disk is full.
func (c *Control) newServer(registry http.Handler, releases software.Depot) *server.Server {
	var keep trust.Dir
	if dir, err := durable.Open(filepath.Join(c.config.Dir, "tls"), 0o600); err == nil {
		keep = dir
	} else {
		c.config.Log.Warn("browsers will warn again of this controller after its next start", "error", err)
	}
	return server.New(server.Config{
		Store: c.store, Authority: c.config.Authority, Configs: c.configs, Trust: c.trust, Enrol: c.enrol, Host: c.host,
		Software: c.software, Components: c.components, Faults: c.faults, Messages: c.messages, Depot: releases,
		Journal: journal.New(c.store, journal.Limits{}),
		Backups: c.backups, Quorum: c.quorum, Activate: c.handover, Restored: c.restored, Handover: c.config.Handover,
		Registry: registry, Addresses: c.config.Addresses, Keep: keep, Now: c.config.Now, Log: c.config.Log,
	})
}

// Close closes what Open opened.
func (c *Control) Close() {
	if c.depot != nil {
		c.depot.Close()
	}
	if c.store != nil {
		c.store.Close()
		c.store = nil
	}
}

// Assigner decides for a boot server what machines may boot, by the records of this site.
func (c *Control) Assigner() pxe.Assigner { return c.roster }

// Releases returns the releases that a boot server of this site offers.
func (c *Control) Releases() pxe.Shelf { return c.releases }
