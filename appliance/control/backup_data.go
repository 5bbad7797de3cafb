package control

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"errors"
	"slices"
	"time"

	"roost/appliance/backup"
	"roost/appliance/backup/data"
	"roost/appliance/backup/provenance"
	"roost/appliance/backup/worker"
	"roost/appliance/component"
	"roost/appliance/component/ceph"
	"roost/appliance/component/ceph/admin"
	"roost/appliance/component/ceph/rbd"
	"roost/appliance/component/kubernetes"
	"roost/appliance/server"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// dataBackupModule creates the manager of roost backup.
func (c *Control) dataBackupModule() module {
	config := c.dataConfig()
	config.BackUpSite = c.backUpSite
	config.Check = c.checkBackups
	config.Registry = c.images
	c.data = data.New(config)
	return module{
		routes: server.DataBackupRoutes(c.data), topic: c.data.Topic(), run: c.data.Run,
		operations: c.data.OperationSources(),
	}
}

func (c *core) dataConfig() data.Config {
	claims := c.claims()
	creator := &admin.BackupUserCreator{}
	start := func(ctx context.Context, config worker.Config, useCeph bool) (data.Worker, error) {
		if useCeph {
			if err := c.addCephAccess(ctx, &config, creator); err != nil {
				return nil, err
			}
		}
		return c.startBackupWorker(ctx, config)
	}
	return data.Config{
		Store: c.store, Site: c.configs.Site, Cloud: c.vms, Start: start, Dir: c.config.Dir,
		Log: c.config.Log, Name: c.config.Authority.Site(),
		Cluster: claims, LocalCluster: claims, Workloads: c.workloads.List, CephUsers: c.cephUsers,
	}
}

// backUpSite returns the path of a backup of the site, which it creates unless the newest is younger than maxAge.
func (c *Control) backUpSite(ctx context.Context, maxAge time.Duration) (string, error) {
	if newest, err := c.newestBackup(); err == nil && time.Since(newest.Time).Abs() < maxAge {
		return newest.Path, nil
	}
	if err := c.backups.Create(ctx, "with the backup of data"); err != nil {
		return "", err
	}
	newest, err := c.newestBackup()
	return newest.Path, err
}

func (c *Control) newestBackup() (backup.Copy, error) {
	copies, err := c.backups.Copies()
	i := slices.IndexFunc(copies, func(c backup.Copy) bool { return time.Until(c.Time) < time.Minute })
	if i < 0 {
		return backup.Copy{}, cmp.Or(err, errors.New("cannot find the site's backup: the clock has changed"))
	}
	return copies[i], nil
}

// addCephAccess adds the access to Ceph to a configuration. It does not connect to Ceph, which may be down.
func (c *core) addCephAccess(ctx context.Context, config *worker.Config, creator *admin.BackupUserCreator) error {
	secrets, err := c.components.Secrets(ctx, ceph.Authority{}.Name())
	if err != nil {
		return err
	}
	access := admin.Access{Secrets: secrets}
	var site *spec.SiteRevision
	err = c.store.View(ctx, func(tx *store.Tx) error {
		access.Placement = store.Placement(tx)
		site = c.configs.Site(tx)
		return nil
	})
	if err != nil {
		return err
	}
	config.Gateways = worker.Gateways{URLs: ceph.GatewayURLs(access.Placement), Root: c.config.Authority.RootPEM()}
	config.Ceph = &rbd.Access{Monitors: access.Placement.MonHost()}
	config.Ceph.User, config.Ceph.Key = admin.BackupUser(secrets)
	config.PrepareCeph = func() error { return creator.Ensure(ctx, access, site.Config.Host()) }
	return nil
}

// startBackupWorker adds the site's secrets to a configuration, and starts backupd with it.
func (c *core) startBackupWorker(ctx context.Context, config worker.Config) (_ data.Worker, err error) {
	config.Site = c.config.Authority.Site()
	if config.Password == "" {
		config.Password, err = c.backupPassword(ctx)
		if err != nil {
			return nil, err
		}
	}
	if !config.ReadOnly {
		config.Signer = string(c.config.Authority.Fingerprint())
		config.Signature, err = provenance.Sign(config.Password, c.config.Authority)
		if err != nil {
			return nil, err
		}
	}
	if root, ok := c.config.Authority.Root().PublicKey.(*ecdsa.PublicKey); ok {
		config.Root, _ = root.Bytes() // backupd refuses a missing key
	}
	return worker.Start(ctx, "backupd", config)
}

func (c *core) claims() kubernetes.Claims {
	return kubernetes.Claims{Secrets: func(ctx context.Context) (component.Secrets, error) {
		return c.components.Secrets(ctx, kubernetes.Authority{}.Name())
	}}
}
