// Package control wires up a site's control plane in one process: store, managers, API, depot and boot server.
//
// [Open] builds it from a [Config], in dependency order. Each manager has a function that reconciles spec and status,
// and a schedule. The managers run only on the active controller, which is the store's leader. On a failover or
// switchover they stop there and start on the new leader, together with the virtual IP and the boot server. Without
// quorum no controller is active, and each serves reads from its own copy. Package member handles cluster membership
// and recovery.
//
// An installed controller runs the control plane as a separate process, [Run]. The seed, which installs a site's first
// controller, opens the same control plane with the site's root key, and with a selector instead of an operator's
// approval.
//
// Promises: a control plane that cannot run does not stop its host, and reports the reason in a file that the daemon
// reads; an existing store is never replaced by an empty one; while an update is on trial, the store keeps the format
// that the previous release can open.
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
	"roost/appliance/backup/data"
	"roost/appliance/backup/dump"
	"roost/appliance/component"
	"roost/appliance/component/kubernetes"
	"roost/appliance/component/openstack/vm"
	"roost/appliance/component/openstack/vmimage"
	"roost/appliance/component/registry"
	"roost/appliance/component/volume/repair"
	"roost/appliance/component/workload"
	"roost/appliance/control/member"
	"roost/appliance/fleet"
	"roost/appliance/linux"
	"roost/appliance/linux/egress"
	"roost/appliance/manager/config"
	"roost/appliance/manager/config/firewall"
	"roost/appliance/manager/fault"
	"roost/appliance/manager/fault/journal"
	"roost/appliance/manager/fault/notify"
	"roost/appliance/manager/fault/usage"
	"roost/appliance/manager/host"
	"roost/appliance/manager/host/bmc"
	"roost/appliance/manager/host/encryption"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/manager/service"
	"roost/appliance/manager/service/fence"
	"roost/appliance/manager/service/group"
	"roost/appliance/manager/service/quorum"
	"roost/appliance/manager/service/recovery"
	"roost/appliance/manager/service/verify"
	"roost/appliance/manager/software"
	"roost/appliance/server"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/depot"
	"roost/images/durable"
	"roost/pxe"
)

// Config configures a control plane.
type Config struct {
	Dir       string // holds the store and, by default, the depot
	Depot     string // OCI layout directory with the site's releases; Dir/depot if empty
	Authority *trust.Authority
	Site      api.Site     // recorded at the first start; on the seed, at every start
	Self      *api.Host    // this controller's initial host record; nil on the seed
	Config    *spec.Config // this controller's initial configuration
	Registry  string       // base URL that machines pull from
	// A release must be signed by one of Keys to be pushed, rolled out or installed. If nil, only hosts verify it.
	Keys      []*ecdsa.PublicKey
	Addresses []net.IP      // for the server's certificate
	Enroll    enroll.Config // supplies Configure (on a seed), Auto, Restore and Limits
	// SeedBackup writes the backup that a seed's controller starts with, encrypted for a public key. It may be nil.
	SeedBackup func(w io.Writer, to crypto.PublicKey) error
	Heartbeat  time.Duration
	Offline    time.Duration          // time without a heartbeat after which a host is offline; 6 heartbeats if zero
	Allow      func(netip.Addr) error // checks the addresses that users supply; see [egress.Guard]
	Fleet      fleet.Timing           // intervals of the link to the hub; the zero value has the defaults
	Now        func() time.Time
	Log        *slog.Logger

	// Glance replaces the login to the site's OpenStack for the images of VMs; nil outside of tests.
	Glance func(context.Context) (*vmimage.Cloud, error)

	dissolve   func(context.Context) error // removes the other members from the cluster; nil on a seed
	peers      *software.Peers             // the other controllers' depots; nil on a seed
	membership *member.Membership          // nil: this is the only controller
	ownsDepot  bool                        // an installed controller, which owns its depot; false on a seed
	existing   bool                        // a missing store counts as lost
	trial      bool                        // the previous release must remain able to open the store
	onFatal    func(error)                 // called before etcd exits the process; may be nil
	full       func() error                // returns an error while the disk is too full for pushes; may be nil
	retired    []images.Digest             // authorities of earlier controllers
	epoch      int64                       // highest epoch that this host has accepted; 0: unknown
	placement  *api.Placement              // the one that this host has stored; may be nil
	hostKey    *ecdsa.PrivateKey           // this controller's host key
	bootID     string                      // the kernel's boot ID
	watchdog   *linux.Watchdog             // may be nil
	root       string                      // root directory of an installed controller; empty on a seed
	egress     *egress.Policy              // nil on a seed

	fleet  *api.FleetMembership         // from an installation through a hub; may be nil
	listen func() (net.Listener, error) // opens the API port while Open waits for quorum; nil: no standby

	stop            func(cause error) // ends this control plane; nil on a seed
	recoveryFailure string            // why the recovery of the quorum before this start has failed
}

// Control is the control plane of a site in this process.
type Control struct {
	config      Config
	store       *store.Store
	depot       *depot.Depot
	releases    *Depot
	configs     *config.Manager
	trust       *trust.Manager
	enroll      *enroll.Manager
	host        *host.Manager
	predecessor predecessor
	software    *software.Manager
	components  *component.Manager
	groups      *group.Manager
	firewall    *firewall.Manager
	workloads   *workload.Manager
	vms         *vm.Manager
	repairs     *repair.Manager
	verifier    *verify.Manager
	usage       *usage.Manager
	services    *service.Manager // nil on a seed
	faults      *fault.Manager
	messages    *notify.Manager
	fences      *fence.Manager
	bmcs        *bmc.Manager
	disks       *encryption.Manager
	server      *server.Server
	roster      *bootPolicy
	mirror      *software.Mirror // nil on a seed
	backups     *backup.Manager  // nil on a seed
	dumps       *dump.Manager    // nil on a seed
	quorum      *quorum.Manager  // nil on a seed
	provisioner *provisioner     // nil on a seed
	fleet       server.Fleet     // nil on a seed
	calls       net.Listener     // connections from the hub to the API; nil on a seed
	awaitsLink  func() bool      // reports whether backups wait for the first link to the hub; nil on a seed

	images   *registry.Registry // nil on a seed
	vmImages *vmimage.Manager
	data     *data.Manager
	secrets  *service.Rotations // nil on a seed

	recovery  *recovery.Manager                             // nil on a seed
	linkState func(context.Context) (*api.LinkState, error) // asks the hub; nil on a seed

	topics          map[string]server.Topic
	storeConditions atomic.Pointer[[]api.Condition] // conditions of this host's store; nil before the first check

	restoreDone   chan struct{} // the site was restored
	joinRequested chan struct{} // another controller wants to join
	managers      []manager     // run on the active controller
	local         []manager     // run on every controller
	whileActive   []func(context.Context) error
}

// Open opens the store and builds the managers and the server. In a cluster, it waits for quorum.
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
	if config.membership == nil { // a cluster member always opens as one, with or without a Unit
		if config.membership, err = member.Load(config.Dir); err != nil {
			return nil, err
		}
	}
	c = &Control{config: config, restoreDone: make(chan struct{}, 1), joinRequested: make(chan struct{}, 1)}
	defer func(opened *Control) { // c is nil after a failure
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
	if c.store.IsLeader() {
		err = c.bootstrap(ctx)
	} else {
		err = c.checkSite(ctx)
	}
	if err == nil {
		err = c.assemble(ctx)
	}
	if err != nil {
		return nil, err
	}
	if c.services != nil && c.store.IsLeader() {
		if err := c.services.Bootstrap(ctx); err != nil { // the manager retries
			config.Log.Warn("cannot record the first placement", "error", err)
		}
	}
	return c, nil
}

// assemble builds the managers and the server, in dependency order.
func (c *Control) assemble(ctx context.Context) (err error) {
	config := c.config
	if c.depot, err = depot.Open(ctx, "oci:"+config.Depot, depot.Options{Create: true}); err != nil {
		return err
	}
	c.releases = NewDepot(c.depot, config.Depot, config.Keys)
	c.releases.store = c.store
	registry, err := depot.NewRegistry(config.Depot, depot.RegistryConfig{
		Allow:   c.checkSpace, // package server has already authorized the request
		Admit:   c.releases.trusted,
		Arrived: func(ctx context.Context, release images.Digest) error { return c.software.Pushed(ctx, release) },
		Withdraw: func(ctx context.Context, release images.Digest, remove func() error) error {
			return c.software.Withdraw(ctx, release, remove)
		},
		Logger: config.Log,
	})
	if err != nil {
		return err
	}
	c.roster = &bootPolicy{store: c.store, log: config.Log}
	c.trust = trust.New(c.store, config.Authority)
	if err := c.trust.LoadAuthority(ctx); err != nil {
		config.Log.Warn("cannot load the renewed authority", "error", err)
	}
	c.configs = c.newConfigs()
	var releases, siteDepot software.Depot = c.releases, c.releases // this controller's depot, and the site-wide view
	if config.ownsDepot {
		releases = ownDepot{c.releases}
		c.mirror = software.NewMirror(software.MirrorConfig{
			Store: c.store, Depot: releases, To: c.depot, Peers: config.peers, Trusted: c.releases.retained,
			CheckSpace: config.full, Now: config.Now, Log: config.Log,
		})
		siteDepot = c.mirror
	}
	e := config.Enroll
	if e.Configure == nil && config.Self != nil {
		e.Configure = c.configs.Admit
	}
	e.ReleaseLock = &sync.Mutex{}
	e.Store, e.Authority, e.Depot, e.Registry = c.store, config.Authority, siteDepot, config.Registry
	e.Now, e.Log = config.Now, config.Log
	e.Removable, e.Connect, e.Replaced = c.removable, c.configs.Connect, bmc.Transfer
	e.Authorize = c.configs.Authorize
	if config.ownsDepot {
		c.services = config.services(c.store, c.configs.Components, c.removable)
		e.Departures = c.services
	}
	c.enroll = enroll.New(e)
	c.host = host.New(host.Config{
		Active: config.hostID(),
		Store:  c.store, Interval: config.Heartbeat, Offline: config.Offline, Now: config.Now, Log: config.Log,
	})
	c.topics = map[string]server.Topic{}
	var safeguard, backup func(context.Context) error
	var changes func(context.Context) ([]api.CloudChange, error)
	if config.ownsDepot {
		config.dissolve = func(ctx context.Context) error { return c.quorum.Dissolve(ctx) }
		c.dumps = c.newDumps()
		c.backups = config.backups(c.store, c.configs.BackupTarget, c.dumps)
		safeguard = func(ctx context.Context) error { return c.backups.Safeguard(ctx, "before an update") }
		backup = func(ctx context.Context) error { return c.backups.Create(ctx, "before an update without rollback") }
		c.quorum, changes = c.newQuorum(), c.dumps.SinceSnapshot
	}
	c.software = software.New(
		software.Config{
			Controllers: c.controllers, Handover: c.store.Handover, Peers: config.peers, CloudChanges: changes,

			Store:       c.store,
			Depot:       releases,
			Site:        siteDepot,
			Keys:        config.Keys,
			ReleaseLock: e.ReleaseLock,
			Safeguard:   safeguard,
			Backup:      backup,
			Now:         config.Now,
			Log:         config.Log,
		},
	)
	c.components = component.New(
		component.Config{
			Store: c.store, Authorities: authorities(config.Authority), Site: c.configs.Components, Now: config.Now,
			Log: config.Log,
		},
	)
	c.faults = c.newFaults()
	c.bmcs = c.newBMCs()
	c.messages = notify.New(notify.Config{
		Store: c.store, Allow: config.Allow, Egress: config.egress, Log: config.Log,
	})
	c.listManagers()
	c.addGroups()
	c.addFencing()
	c.addFirewall()
	c.addMigration()
	c.addWorkloads()
	c.addVMs()
	c.addRegistry()
	c.addDataBackups()
	c.addRepairs()
	c.addDiskEncryption()
	c.addSecretRotations()
	c.addVerification()
	c.addUsage()
	c.addFleet(registry)
	c.addRecovery()
	c.server = c.newServer(registry, siteDepot)
	return nil
}

// listManagers defines when each manager reconciles.
func (c *Control) listManagers() {
	c.managers = []manager{
		{
			name: "configuration", reconcile: c.configs.Ensure, watches: []string{"siteconfig", "config"},
			pause: time.Second, every: time.Hour,
		},
		{name: "enrolment", reconcile: c.enroll.Ensure, every: time.Minute, takeOver: c.enroll.TakeOver},
		{name: "hosts", reconcile: c.host.Ensure, every: time.Second, takeOver: c.host.TakeOver},
		{
			name: "updates", reconcile: c.software.Ensure, watches: []string{"host", "update", "alarm"},
			pause: 20 * time.Millisecond, every: 10 * time.Second, takeOver: c.software.TakeOver,
		},
		{name: "copies", reconcile: c.software.CountCopies, every: 5 * time.Second},
		{name: "releases", reconcile: c.software.Tidy, every: time.Minute},
	}
	c.local = []manager{{ // kept current on standby controllers too, for a fast failover
		name: "boot server", reconcile: c.roster.Ensure, watches: []string{"host", "site", "config", "release"},
		pause: 100 * time.Millisecond, every: time.Minute,
	}}
	if c.config.ownsDepot {
		c.managers = append(c.managers, manager{
			name: "controllers", reconcile: c.ensureControllers, watches: []string{"vote", "host"}, pause: time.Second,
			every: 5 * time.Second,
		})
		c.managers = append(c.managers, manager{
			name: "placement", reconcile: c.services.Ensure,
			watches: []string{"placement", "vote", "host", "config", "fence", "service", "site", "operator", "update"},
			pause:   200 * time.Millisecond, every: 5 * time.Second,
		})
		c.managers = append(c.managers, c.watchStoreShare())
		c.serveIsolations()
		c.managers = append(c.managers, manager{
			name: "authorities", reconcile: c.recordAuthorities, every: time.Minute,
		})
		c.local = append(c.local, manager{
			name: "own authority", reconcile: c.trust.LoadAuthority, watches: []string{trust.AuthorityCertificateKind},
			every: time.Hour,
		})
		c.managers = append(c.managers, c.watchFaults()...)
		c.RunWhileActive(c.logFailover)
		c.addReroute()
		c.watchBMCs()
		c.watchKit()
		c.local = append(c.local, c.watchStore(), c.watchRevocations(),
			manager{name: "backups", reconcile: c.backups.Ensure, every: time.Minute})
	}
}

func (c *Control) newConfigs() *config.Manager {
	out := config.Config{Store: c.store, Initial: c.config.Config, Restarts: plannedRestarts, Log: c.config.Log}
	out.Allow = c.config.Allow
	out.FormerDefaults = kubernetes.FormerDefaults
	out.Released, out.Trial = software.Released, trialWarnings
	if c.config.Self != nil {
		out.Host, out.Root = c.config.Self.ID, c.config.root
	}
	return config.New(out)
}

// checkSpace refuses pushes while the disk is low on space.
func (c *Control) checkSpace(_ *http.Request, push bool, _ string) error {
	if !push || c.config.full == nil {
		return nil
	}
	return c.config.full()
}

// newServer creates the API server. Its certificate survives a restart, unless the disk is full.
func (c *Control) newServer(registry http.Handler, releases software.Depot) *server.Server {
	var certDir trust.Dir
	if dir, err := durable.Open(filepath.Join(c.config.Dir, "tls"), 0o600); err == nil {
		certDir = dir
	} else {
		c.config.Log.Warn("cannot store the server certificate; browsers will warn again after a restart", "error", err)
	}
	var ceph server.Ceph // a nil *service.Manager would not be a nil interface
	if c.services != nil {
		ceph = c.services
	}
	return server.New(server.Config{
		Store: c.store, Authority: c.config.Authority, Configs: c.configs, Trust: c.trust, Enroll: c.enroll,
		Host:     c.host,
		Software: c.software, Components: c.components, Faults: c.faults, Messages: c.messages, Depot: releases,
		Journal: journal.New(c.store, journal.Limits{}), Packages: c.releases.Packages, Firewall: c.firewall,
		BMCs: c.bmcs, Fences: c.fences, Groups: c.groups, Workloads: c.workloads, Usage: c.usage, Repairs: c.repairs,
		Operations: c.operations, Backups: c.backups, Quorum: c.quorum, Activate: c.handover, Restored: c.restored,
		SeedBackup: c.config.SeedBackup, Registry: registry, Addresses: c.config.Addresses, CertDir: certDir,
		Topics: c.topics, Ceph: ceph, Dumps: c.dumps, Verifier: c.verifier, Images: c.images,
		Fleet: c.fleet, Calls: c.calls, Now: c.config.Now, Log: c.config.Log,
		VMs: c.vms, VMImages: c.vmImages, Data: c.data, Secrets: c.secretRotations(), Encryption: c.disks,
		Setup: c.backupSetup(), Recovery: c.recovery,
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

// Assigner returns the boot server's policy, which selects each machine's release from the site's records.
func (c *Control) Assigner() pxe.Assigner { return c.roster }

// Releases returns the releases that a boot server of this site offers.
func (c *Control) Releases() pxe.Catalog { return c.releases }
