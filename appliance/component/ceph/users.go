package ceph

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/keystore"
	"roost/appliance/component/ceph/osd"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/pool"
	"roost/appliance/spec"
)

// The manager, metadata server and gateway of a host have users of their own. A forgotten host that still runs must not
// take over one of these roles, so the coordinator removes its users, and the host does not import them again.

// userKeeper keeps the users of the cluster, their keys and their capabilities current.
type userKeeper struct {
	plan.Plan
	Root    string
	client  *client.Client
	cache   *client.Cache
	issued  *keystore.Keys
	osds    *osd.Daemons
	history *history
}

// importUser adds the user of a daemon to the cluster, unless this host has done so before. If the daemon has to be
// started again, its user may be missing, and is imported if the site confirms that the host is still part of it.
func (uk *userKeeper) importUser(ctx context.Context, user string) error {
	keys, err := uk.issued.All()
	if err != nil {
		return err
	}
	text := cephx.Keyring(user, keys[user], cephx.CapsOf(user, nil))
	file := user + ".imported"
	digest := fmt.Sprintf("%x %d\n", sha256.Sum256([]byte(text)), uk.Placement.Generation)
	if again := uk.history.remember("start " + user); string(uk.issued.Read(file)) == digest &&
		(!again || !uk.isMember(ctx)) {
		return nil
	}
	if err := uk.client.ImportUsers(ctx, text); err != nil {
		return err
	}
	return uk.issued.Files.Write(file, []byte(digest))
}

// outdatedUsers returns the users whose capabilities have not been updated since the daemon started. An old cluster
// can have stored fewer, and release 0.4 grants operators more, also again after a rollback.
func (uk *userKeeper) outdatedUsers() (users []string) {
	if slices.Contains(uk.Spec.Pools, spec.ServicePool) {
		users = append(users, cephx.UserVolumes)
	}
	if slices.Contains(uk.Spec.Pools, pool.Glance) {
		users = append(users, cephx.UserCinder)
	}
	if slices.Contains(uk.Spec.Pools, pool.Kubernetes) {
		users = append(users, cephx.UserKubernetes)
	}
	return slices.DeleteFunc(users, func(user string) bool { return uk.history.remembers("update " + user) })
}

func (uk *userKeeper) hasCurrentCaps(context.Context) error {
	if users := uk.outdatedUsers(); len(users) > 0 {
		return fmt.Errorf("the capabilities of %s have not been updated yet", users[0])
	}
	return nil
}

func (uk *userKeeper) updateCaps(ctx context.Context) error {
	keys, err := uk.issued.All()
	if err != nil {
		return err
	}
	for _, user := range uk.outdatedUsers() {
		text := cephx.ClientEntry(user, keys, uk.Spec.Pools)
		if err := uk.client.ImportUsers(ctx, text); err != nil {
			return err
		}
		uk.history.remember("update " + user)
	}
	return nil
}

// isMember reports whether the site responds, and issues keys to this host.
func (uk *userKeeper) isMember(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	_, err := uk.issued.Join(ctx, api.CredentialRequest{Schema: 1})
	return err == nil
}
