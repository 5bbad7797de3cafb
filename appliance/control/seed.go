package control

import (
	"context"
	"crypto"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/fault"
	"roost/appliance/manager/fault/usage"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/manager/service/fence"
	"roost/appliance/manager/software"
	"roost/appliance/server"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// SeedConfig configures the control plane of a seed.
type SeedConfig struct {
	Dir       string           // holds the store and, by default, the depot
	Depot     string           // OCI layout directory with the release; Dir/depot if empty
	Authority *trust.Authority // the site's root
	Site      api.Site         // recorded at every start, because the site file may have been corrected
	Registry  string           // base URL that machines pull from
	Addresses []net.IP         // addresses for the server's certificate
	Enroll    enroll.Config    // supplies Configure, Auto, Restore and Limits
	// Backup writes the backup that the new controller starts with, encrypted for a public key. It may be nil.
	Backup func(w io.Writer, to crypto.PublicKey) error
	Now    func() time.Time
	Log    *slog.Logger
}

// Seed is the control plane that installs a site's first controller. It is no host of the site, and has no peers,
// placement, backups or hub.
type Seed struct{ core }

// OpenSeed opens the store of a seed, and builds its managers and its server.
func OpenSeed(ctx context.Context, config SeedConfig) (*Seed, error) {
	s := &Seed{core{config: Config{
		Dir: config.Dir, Depot: config.Depot, Authority: config.Authority, Site: config.Site, Registry: config.Registry,
		Addresses: config.Addresses, Enroll: config.Enroll, Now: config.Now, Log: config.Log,
	}}}
	err := s.openSite(ctx, func(tx *store.Tx) error {
		s.recordSite(tx)
		return nil
	})
	if err == nil {
		err = s.openDepot(ctx)
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	s.newBaseManagers(ctx)
	s.enroll = enroll.New(s.enrollConfig(s.releases))
	s.software = software.New(s.softwareConfig(s.releases, s.releases))
	s.faults = fault.New(s.faultConfig())
	s.bmcs = s.newBMCs()
	s.usage = usage.New(s.usageConfig()) // without a directory, it keeps no history
	s.fences = fence.New(s.fenceConfig())

	s.modules = s.withOperations(append(s.sharedModules(), s.seedModules()...))
	serving := s.serverConfig(s.releases)
	serving.SeedBackup = config.Backup
	s.server = server.New(serving)
	return s, nil
}

// Run serves the API on listener, and runs the managers. It returns when ctx ends or a part fails, and closes the
// control plane.
func (s *Seed) Run(ctx context.Context, listener net.Listener) error {
	defer s.Close()
	return s.run(ctx, listener, func(ctx context.Context) error {
		select {
		case err := <-s.store.Failed():
			return fmt.Errorf("store stopped: %w", err)
		case <-ctx.Done():
			return nil
		}
	})
}
