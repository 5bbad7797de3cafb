package control

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"sync"

	"roost/appliance/component"
	"roost/appliance/component/openstack/vm"
	"roost/appliance/component/workload"
	"roost/appliance/control/member"
	"roost/appliance/manager/config"
	"roost/appliance/manager/config/firewall"
	"roost/appliance/manager/fault"
	"roost/appliance/manager/fault/notify"
	"roost/appliance/manager/fault/remote"
	"roost/appliance/manager/fault/usage"
	"roost/appliance/manager/host"
	"roost/appliance/manager/host/bmc"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/manager/service/fence"
	"roost/appliance/manager/service/verify"
	"roost/appliance/manager/software"
	"roost/appliance/server"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/depot"
	"roost/images/durable"
	"roost/pxe"
)

// core is what a [Control] and a [Seed] have in common. A manager is a field only if another one, or the server, uses
// it.
type core struct {
	config      Config
	store       *store.Store
	depot       *depot.Depot
	releases    *Depot
	registry    http.Handler // serves the depot
	releaseLock sync.Mutex   // shared by enrollment and updates
	roster      *bootPolicy

	configs    *config.Manager
	trust      *trust.Manager
	host       *host.Manager
	components *component.Manager
	messages   *notify.Manager
	enroll     *enroll.Manager
	software   *software.Manager
	faults     *fault.Manager
	bmcs       *bmc.Manager
	usage      *usage.Manager
	fences     *fence.Manager
	firewall   *firewall.Manager
	workloads  *workload.Manager
	vms        *vm.Manager
	verifier   *verify.Manager

	modules []module
	server  *server.Server
}

// openSite opens the store. The leader then writes the first records with bootstrap.
func (c *core) openSite(ctx context.Context, bootstrap func(*store.Tx) error) (err error) {
	config := &c.config
	if config.Depot == "" {
		config.Depot = filepath.Join(config.Dir, "depot")
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	if err := os.MkdirAll(config.Dir, 0o700); err != nil {
		return fmt.Errorf("cannot open control plane: %w", err)
	}
	if config.membership == nil { // a cluster member always opens as one, with or without a Unit
		config.membership, err = member.Load(config.Dir)
		if err != nil {
			return err
		}
	}
	if _, err := store.SwapRestored(config.Dir); err != nil {
		return err
	}
	c.store, err = config.openStore(ctx)
	if err != nil {
		return err
	}
	if !c.store.IsLeader() {
		return c.checkSite(ctx)
	}
	_, err = c.store.Update(ctx, bootstrap)
	return err
}

// recordSite writes the site record from the configuration.
func (c *core) recordSite(tx *store.Tx) {
	isNew := store.Sites().Get(tx, "site") == nil
	site := c.config.Site
	site.Schema = 1
	store.Sites().Put(tx, &site)
	if isNew {
		tx.Audit(store.Actor{Name: "manager/site"}, "found site", "site/"+site.Name, "")
	}
}

// checkSite verifies that a standby controller's store contains the site.
func (c *core) checkSite(ctx context.Context) error {
	return c.store.View(ctx, func(tx *store.Tx) error {
		if store.Sites().Get(tx, "site") == nil {
			return fmt.Errorf("%w: it holds no site", store.ErrLost)
		}
		return nil
	})
}

// openDepot opens the depot of releases, and its registry.
func (c *core) openDepot(ctx context.Context) (err error) {
	c.depot, err = depot.Open(ctx, "oci:"+c.config.Depot, depot.Options{Create: true})
	if err != nil {
		return err
	}
	c.releases = NewDepot(c.depot, c.config.Depot, c.config.Keys)
	c.releases.store = c.store
	c.registry, err = depot.NewRegistry(c.config.Depot, depot.RegistryConfig{
		Allow:   c.checkSpace, // package server has already authorized the request
		Admit:   c.releases.trusted,
		Arrived: func(ctx context.Context, release images.Digest) error { return c.software.Pushed(ctx, release) },
		Withdraw: func(ctx context.Context, release images.Digest, remove func() error) error {
			return c.software.Withdraw(ctx, release, remove)
		},
		Logger: c.config.Log,
	})
	return err
}

// checkSpace refuses pushes while the disk is low on space.
func (c *core) checkSpace(_ *http.Request, push bool, _ string) error {
	if !push || c.config.full == nil {
		return nil
	}
	return c.config.full()
}

// serverConfig returns the configuration of the API server, with the routes and topics of the modules. Its certificate
// survives a restart, unless the disk is full.
func (c *core) serverConfig(releases software.Depot) server.Config {
	out := server.Config{
		Store: c.store, Authority: c.config.Authority, Configs: c.configs, Trust: c.trust, Enroll: c.enroll,
		Host: c.host, Software: c.software, Components: c.components, Faults: c.faults, Messages: c.messages,
		Remote: remote.NewBroker(c.store, 0, c.config.Log), Firewall: c.firewall, BMCs: c.bmcs, Usage: c.usage,
		Depot: releases, Packages: c.releases.Packages, Registry: c.registry, Addresses: c.config.Addresses,
		Now: c.config.Now, Log: c.config.Log,
	}
	for _, m := range c.modules {
		out.Routes = append(out.Routes, m.routes...)
		if m.topic.Name != "" {
			out.Topics = append(out.Topics, m.topic)
		}
	}
	if dir, err := durable.Open(filepath.Join(c.config.Dir, "tls"), 0o600); err == nil {
		out.CertDir = dir
	} else {
		c.config.Log.Warn("cannot store the server certificate; browsers will warn again after a restart", "error", err)
	}
	return out
}

// Close closes the depot and the store.
func (c *core) Close() {
	if c.depot != nil {
		c.depot.Close()
	}
	if c.store != nil {
		c.store.Close()
		c.store = nil
	}
}

// Assigner returns the boot server's policy, which selects each machine's release from the site's records.
func (c *core) Assigner() pxe.Assigner { return c.roster }

// Releases returns the releases that a boot server of this site offers.
func (c *core) Releases() pxe.Catalog { return c.releases }
