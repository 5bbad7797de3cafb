package control

import (
	"context"
	"crypto/rand"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph"
	"roost/appliance/component/ceph/admin"
	"roost/appliance/store"
)

// backupAuthority generates the password of the backups of data on a site that has no secrets of Ceph. Generating those
// would mark it as one that may have a cluster, and after a restore it could then not create its first.
type backupAuthority struct{}

const secretPassword = "password" // frozen: the store has it

func (backupAuthority) Name() string { return "backup" } // frozen: likewise

func (backupAuthority) EnsureSecrets(have component.Secrets, _ *api.Site, _ time.Time) (added bool, err error) {
	added = have[secretPassword] == nil
	if added {
		have[secretPassword] = []byte(rand.Text() + rand.Text())
	}
	return added, nil
}

func (backupAuthority) Issue(
	component.Secrets, component.Requester, *api.CredentialRequest, time.Time,
) (*api.Credentials, error) {
	return nil, api.Denied.Errorf("cannot issue the password of the backups: only controllers have it")
}

// backupPassword returns the password of the site's backups of data. It remains when the site gets Ceph.
func (c *core) backupPassword(ctx context.Context) (string, error) {
	own := backupAuthority{}.Name()
	derived := false
	err := c.store.View(ctx, func(tx *store.Tx) error {
		derived = component.HasSecrets(tx, ceph.Authority{}.Name()) && !component.HasSecrets(tx, own)
		return nil
	})
	if err != nil {
		return "", err
	}
	if derived {
		secrets, err := c.components.Secrets(ctx, ceph.Authority{}.Name())
		return admin.BackupPassword(secrets), err
	}
	secrets, err := c.components.Secrets(ctx, own)
	return string(secrets[secretPassword]), err
}
