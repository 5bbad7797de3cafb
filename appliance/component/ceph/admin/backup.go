package admin

import (
	"context"
	"encoding/hex"
	"fmt"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/pool"
	"roost/appliance/spec"
)

// BackupPassword returns the password of the site's backups of data. It is derived from the seed, so that a site still
// has it after a restore from a backup that is older than the repository.
func BackupPassword(have component.Secrets) string {
	seed := have[cephx.SecretSeed]
	// A rotation must leave the backups readable.
	if first := have[cephx.InGeneration(0, cephx.SecretSeed)]; first != nil {
		seed = first
	}
	return hex.EncodeToString(cephx.Derive(seed, "backup repository")) // frozen: repositories depend on it
}

// BackupUser returns the name and the key of backupd's user. It does not need Ceph.
func BackupUser(have component.Secrets) (user, key string) {
	return cephx.UserBackup, cephx.KeyOf(have[cephx.SecretSeed], cephx.UserBackup)
}

// BackupUserCreator creates the user of backupd. Hosts create all other users, but their configuration does not show
// whether the site backs up its data. Its zero value is ready for use.
type BackupUserCreator struct {
	mu      sync.Mutex
	failure error // error of the last attempt
	failed  time.Time
}

// Ensure creates or updates the user. It repeats a failure for a minute, so that a run with many items in Ceph does not
// wait for the monitors for each of them.
func (b *BackupUserCreator) Ensure(ctx context.Context, a Access, c *spec.Config) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.failure != nil && time.Since(b.failed) < time.Minute {
		return b.failure
	}
	user, key := BackupUser(a.Secrets)
	_, err := a.run(ctx, cephx.Keyring(user, key, backupCaps(c, a.Placement)), "auth", "import", "--in-file", "-")
	if err == nil || ctx.Err() != nil {
		return err
	}
	b.failure = fmt.Errorf("cannot create the Ceph user %s; see roost site status: %w", user, err)
	b.failed = time.Now()
	return b.failure
}

// backupCaps returns the capabilities of [cephx.UserBackup].
func backupCaps(c *spec.Config, p *api.Placement) [][2]string {
	caps := cephx.RbdCaps(pool.Images(c, p.Cloud)...)
	allow := func(daemon int, grant string) { caps[daemon][1] = strings.TrimPrefix(caps[daemon][1]+", "+grant, ", ") }
	const mgr, mon, osd = 0, 1, 2
	if c.Ceph != nil && c.Ceph.Files {
		for _, verb := range []string{"create", "getpath"} {
			allow(mgr, "allow command 'fs subvolume "+verb+"' with vol_name="+pool.FileSystem+
				" group_name="+pool.SharedGroup)
		}
		allow(mon, "allow r fsname="+pool.FileSystem)
		allow(osd, "allow rw tag cephfs data="+pool.FileSystem)
		caps = append(caps, [2]string{"mds", "allow *"}) // with rwps it could not list the clients before a replacement
	}
	if c.Ceph != nil && c.Ceph.Objects { // radosgw-admin needs the pools of metadata; objects go through the gateway
		allow(mon, "allow r")
		for _, pool := range []string{pool.Zones, "default.rgw.meta", "default.rgw.log", "default.rgw.control"} {
			allow(osd, "allow rwx pool="+pool)
		}
	}
	return caps
}
