// Package control wires up a site's control plane in one process: store, managers, API, depot and boot server.
//
// [Open] builds it from a [Config], in dependency order. Each manager contributes its routes, poll topic and loops as
// one module, which modules.go lists. The managers run only on the active controller, which is the store's leader. On a
// failover or switchover they stop there and start on the new leader, together with the virtual IP and the boot server.
// Without quorum no controller is active, and each serves reads from its own copy. Package member handles cluster
// membership and recovery.
//
// An installed controller runs the control plane as a separate process, [Run]. The seed, which installs a site's first
// controller, opens a part of the same control plane with [OpenSeed]: with the site's root key, and with a selector
// instead of an operator's approval.
//
// Promises: a control plane that cannot run does not stop its host, and reports the reason in a file that the daemon
// reads; an existing store is never replaced by an empty one; while an update is on trial, the store keeps the format
// that the previous release can open.
package control

import (
	"context"
	"crypto/ecdsa"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/backup/data"
	"roost/appliance/backup/dump"
	"roost/appliance/component/application"
	"roost/appliance/component/openstack/session"
	"roost/appliance/component/registry"
	"roost/appliance/control/member"
	"roost/appliance/fleet"
	"roost/appliance/linux"
	"roost/appliance/linux/egress"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/manager/host/ups"
	"roost/appliance/manager/service"
	"roost/appliance/manager/service/fence"
	"roost/appliance/manager/service/quorum"
	"roost/appliance/manager/service/recovery"
	"roost/appliance/manager/software"
	"roost/appliance/server"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// Config configures the control plane of an installed controller.
type Config struct {
	Dir       string // holds the store and, by default, the depot
	Depot     string // OCI layout directory with the site's releases; Dir/depot if empty
	Authority *trust.Authority
	Site      api.Site     // recorded at the first start
	Self      *api.Host    // this controller's initial host record
	Config    *spec.Config // this controller's initial configuration
	Registry  string       // base URL that machines pull from
	// A release must be signed by one of Keys to be pushed, rolled out or installed. If nil, only hosts verify it.
	Keys      []*ecdsa.PublicKey
	Addresses []net.IP      // addresses for the server's certificate
	Enroll    enroll.Config // supplies Limits
	Heartbeat time.Duration
	Offline   time.Duration          // time without a heartbeat after which a host is offline; 6 heartbeats if zero
	Allow     func(netip.Addr) error // checks the addresses that users supply; see [egress.Guard]
	Fleet     fleet.Timing           // intervals of the link to the hub; the zero value has the defaults
	Now       func() time.Time
	Log       *slog.Logger

	// Glance replaces the login to the site's OpenStack for the images of VMs; nil outside of tests.
	Glance func(context.Context) (*session.Session, error)

	dissolve   func(context.Context) error // removes the other members from the cluster; may be nil
	peers      *software.Peers             // the other controllers' depots; may be nil
	membership *member.Membership          // nil: this is the only controller
	remote     []string                    // see [store.Peer.Remote]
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
	root       string                      // root directory of the host; empty without a Unit
	egress     *egress.Policy              // may be nil

	fleet  *api.FleetMembership         // membership from an installation through a hub; may be nil
	listen func() (net.Listener, error) // opens the API port while Open waits for quorum; nil: no standby

	stop            func(cause error) // ends this control plane; nil without a Unit
	recoveryFailure string            // why the recovery of the quorum before this start has failed
}

// hostID returns the ID under which this controller claims an epoch. It is empty on a seed, which has no peers.
func (c *Config) hostID() string {
	if c.Self == nil {
		return ""
	}
	return c.Self.ID
}

// store returns the configuration of this controller's store.
func (c *Config) store() store.Config {
	out := store.Config{
		Dir: c.Dir, Name: memberName, Host: c.hostID(), URL: c.Registry, Now: c.Now, Log: c.Log,
		Existing: c.existing, Trial: c.trial, OnFatal: c.onFatal, Unlock: unlock(c.hostKey),
	}
	if c.membership != nil {
		out.Name = c.membership.Member
		out.Peer = c.membership.Peer(c.Dir)
		out.Peer.Remote = c.remote
	}
	return out
}

// Control is the control plane of an installed controller. Its fields are the parts that several modules use.
type Control struct {
	core
	mirror   *software.Mirror
	services *service.Manager
	secrets  *service.Rotations
	backups  *backup.Manager
	dumps    *dump.Manager
	quorum   *quorum.Manager
	images   *registry.Registry
	data     *data.Manager
	recovery *recovery.Manager
	ups      *ups.Manager
	hub      hubLink

	applications *application.Manager

	provisioner     *provisioner // nil without a Unit
	predecessor     predecessor
	storeConditions atomic.Pointer[[]api.Condition] // conditions of this host's store; nil before the first check

	// writingDir serializes the writers of files in the control plane's directory. Each reopens it, which removes
	// the temporary file of another.
	writingDir sync.Mutex

	restoreDone   chan struct{} // the site was restored
	joinRequested chan struct{} // another controller wants to join
}

// Open opens the store of an installed controller, and builds the managers and the server. In a cluster, it waits for
// quorum.
func Open(ctx context.Context, config Config) (*Control, error) {
	c := &Control{
		core: core{config: config}, restoreDone: make(chan struct{}, 1), joinRequested: make(chan struct{}, 1),
	}
	err := c.openSite(ctx, c.bootstrap)
	if err == nil {
		err = c.assemble(ctx)
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	if c.store.IsLeader() {
		if err := c.services.Bootstrap(ctx); err != nil { // the manager retries
			c.config.Log.Warn("cannot record the first placement", "error", err)
		}
	}
	return c, nil
}

// bootstrap writes the site record and this controller's host record, unless they exist.
func (c *Control) bootstrap(tx *store.Tx) error {
	isNew := store.Sites().Get(tx, "site") == nil
	if isNew && c.config.existing {
		return fmt.Errorf("%w: it holds no site", store.ErrLost)
	}
	if isNew {
		c.recordSite(tx)
		if err := c.config.joinFleet(tx); err != nil {
			return err
		}
	}
	self := c.config.Self
	if isNew || store.Hosts().Get(tx, self.ID) != nil { // unless it was removed from the site
		enroll.Bootstrap(tx, self, c.config.Config)
		trust.RegisterAuthority(tx, self.ID, c.config.Authority.Fingerprint(), c.config.retired)
	}
	return nil
}

// assemble builds the managers and the server, in dependency order.
func (c *Control) assemble(ctx context.Context) error {
	if err := c.openDepot(ctx); err != nil {
		return err
	}
	c.newBaseManagers(ctx)
	config := c.config
	releases := ownDepot{c.releases}
	c.mirror = software.NewMirror(software.MirrorConfig{
		Store: c.store, Depot: releases, To: c.depot, Peers: config.peers, Trusted: c.releases.retained,
		CheckSpace: config.full, Now: config.Now, Log: config.Log,
	})
	c.services = config.services(c.store, c.configs.Components, c.removable)

	enrollment := c.enrollConfig(c.mirror)
	enrollment.Configure = c.configs.Admit
	enrollment.Departures = c.services
	c.enroll = enroll.New(enrollment)

	c.quorum = c.newQuorum()
	c.dumps = c.newDumps()
	config.dissolve = c.quorum.Dissolve
	c.backups = config.backups(c.store, c.configs.BackupTarget, c.dumps)

	updates := c.softwareConfig(releases, c.mirror)
	updates.CloudChanges = c.dumps.SinceSnapshot
	updates.Safeguard = func(ctx context.Context) error { return c.backups.Safeguard(ctx, "before an update") }
	updates.Backup = func(ctx context.Context) error {
		return c.backups.Create(ctx, "before an update without rollback")
	}
	c.software = software.New(updates)

	c.faults = c.newFaults()
	c.bmcs = c.newBMCs()
	c.usage = c.newUsage()
	fencing := c.fenceConfig()
	fencing.Handover = c.handover
	c.fences = fence.New(fencing)

	c.modules = c.withOperations(append(c.sharedModules(), c.controllerModules()...))
	serving := c.serverConfig(c.mirror)
	serving.Controller = &server.Controller{
		Backups: c.backups, Quorum: c.quorum, Fences: c.fences, Images: c.images, Calls: c.hub.calls,
		Operations: c.operations, Activate: c.handover, Restored: c.restored, UPS: c.ups,
		DiagnosticCalls: c.hub.diagnosticCalls,
		Checklist: server.ChecklistSources{
			Verification: c.verifier.Show, DataBackups: c.data.Status, Membership: c.hub.manager.Membership,
		},
	}
	c.server = server.New(serving)
	return nil
}

// RunWhileActive registers tasks that run only on the active controller, alongside the managers.
func (c *Control) RunWhileActive(tasks ...func(context.Context) error) {
	for _, task := range tasks {
		c.modules = append(c.modules, module{run: task})
	}
}

// Run serves the API on listener, and runs the managers while this controller is active. It returns when ctx ends or a
// part fails, and closes the control plane.
func (c *Control) Run(ctx context.Context, listener net.Listener) error {
	defer c.Close()
	if err := c.predecessor.read(ctx, c.store); err != nil {
		c.config.Log.Warn("cannot determine when the site last had quorum", "error", err)
	}
	return c.run(ctx, listener, c.awaitStop)
}

// awaitStop returns the reason why this control plane must stop, or nil when ctx ends.
func (c *Control) awaitStop(ctx context.Context) error {
	for {
		select {
		case <-c.restoreDone:
			return ErrRestored
		case <-c.joinRequested:
			err := c.grow(ctx)
			if err == nil {
				return errGrows
			}
			if ctx.Err() == nil { // the other controller retries, and the site keeps running
				c.config.Log.Warn("another controller cannot join the site for now", "error", err)
			}
		case err := <-c.store.Failed():
			return fmt.Errorf("store stopped: %w", err)
		case <-ctx.Done():
			return nil
		}
	}
}
