package control

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"errors"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/backup/data"
	"roost/appliance/backup/provenance"
	"roost/appliance/backup/worker"
	"roost/appliance/component"
	"roost/appliance/component/ceph"
	"roost/appliance/component/ceph/rbd"
	"roost/appliance/component/kubernetes"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// addDataBackups creates the manager of roost backup.
func (c *Control) addDataBackups() {
	claims := kubernetes.Claims{Secrets: func(ctx context.Context) (component.Secrets, error) {
		return c.components.Secrets(ctx, kubernetes.Authority{}.Name())
	}}
	c.data = data.New(data.Config{
		Store: c.store, Site: c.configs.Site, Cloud: c.vms, Start: c.startBackupWorker, Dir: c.config.Dir,
		Log: c.config.Log, Name: c.config.Authority.Site(), BackUpSite: c.backUpSite,
		Cluster: claims, LocalCluster: claims, Check: c.checkBackups, Workloads: c.workloads.List,
		Registry: c.images, CephUsers: c.cephUsers,
	})
	if c.config.ownsDepot {
		c.topics[data.Topic] = c.data.Polls
		c.RunWhileActive(c.data.Run)
	}
}

// backUpSite creates a backup of the site, and returns its path.
func (c *Control) backUpSite(ctx context.Context) (string, error) {
	if err := c.backups.Create(ctx, "with the backup of data"); err != nil {
		return "", err
	}
	copies, err := c.backups.Copies()
	i := slices.IndexFunc(copies, func(c backup.Copy) bool { return time.Until(c.Time) < time.Minute })
	if i < 0 {
		return "", cmp.Or(err, errors.New("cannot find the site's backup: the clock has changed"))
	}
	return copies[i].Path, nil
}

// startBackupWorker adds the site's secrets to a configuration, and starts backupd with it.
func (c *Control) startBackupWorker(ctx context.Context, config worker.Config, useCeph bool) (data.Worker, error) {
	var placement *api.Placement
	var site *spec.SiteRevision
	err := c.store.View(ctx, func(tx *store.Tx) error {
		placement, site = store.Placement(tx), c.configs.Site(tx)
		return nil
	})
	if err != nil {
		return nil, err
	}
	if config.Site = c.config.Authority.Site(); config.Password == "" {
		if config.Password, err = c.backupPassword(ctx); err != nil {
			return nil, err
		}
	}
	if !config.ReadOnly {
		config.Signer = string(c.config.Authority.Fingerprint())
		if config.Signature, err = provenance.Sign(config.Password, c.config.Authority); err != nil {
			return nil, err
		}
	}
	if root, ok := c.config.Authority.Root().PublicKey.(*ecdsa.PublicKey); ok {
		config.Root, _ = root.Bytes() // backupd refuses a missing key
	}
	if useCeph {
		config.Gateways = worker.Gateways{URLs: ceph.GatewayURLs(placement), Root: c.config.Authority.RootPEM()}
		secrets, err := c.components.Secrets(ctx, ceph.Authority{}.Name())
		if err != nil {
			return nil, err
		}
		config.Ceph = &rbd.Access{Monitors: placement.MonHost()}
		config.Ceph.User, config.Ceph.Key, err = ceph.EnsureBackupUser(ctx, secrets, placement, site.Config.Host())
		if err != nil {
			return nil, err
		}
	}
	return worker.Start(ctx, "backupd", config)
}
