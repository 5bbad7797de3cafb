package ceph

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// The manager, metadata server and gateway of a host have users of their own. A forgotten host that still runs must not
// take over one of these roles, so the coordinator removes its users, and the host does not import them again.

// userKeeper keeps the users of the cluster, their keys and their capabilities current.
type userKeeper struct {
	plan
	Root    string
	client  *cephClient
	cache   *statusCache
	issued  *issuedKeys
	osds    *osdDaemons
	history *history
}

// importUser adds the user of a daemon to the cluster, unless this host has done so before. If the daemon has to be
// started again, its user may be missing, and is imported if the site confirms that the host is still part of it.
func (uk *userKeeper) importUser(ctx context.Context, user string) error {
	keys, err := uk.issued.keys()
	if err != nil {
		return err
	}
	text := keyring(user, keys[user], capsOf(user, nil))
	file, digest := user+".imported", fmt.Sprintf("%x %d\n", sha256.Sum256([]byte(text)), uk.placement.Generation)
	if again := uk.history.remember("start " + user); string(uk.issued.read(file)) == digest &&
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
	if slices.Contains(uk.spec.Pools, spec.ServicePool) {
		users = append(users, userVolumes)
	}
	if slices.Contains(uk.spec.Pools, poolGlance) {
		users = append(users, userCinder)
	}
	if slices.Contains(uk.spec.Pools, poolKubernetes) {
		users = append(users, userKubernetes)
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
	keys, err := uk.issued.keys()
	if err != nil {
		return err
	}
	for _, user := range uk.outdatedUsers() {
		text := clientEntry(user, keys, uk.spec.Pools)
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

// revokeUsers removes the users of forgotten hosts, and makes their daemons sign off. A successor with the same name
// replaces the keys instead.
func (hr *hostRemover) revokeUsers(ctx context.Context) error {
	pending := slices.DeleteFunc(slices.Clone(hr.placement.Departures), func(d api.Departure) bool {
		return d.State == api.Draining || hr.revoked[d.Host] ||
			slices.ContainsFunc(hr.placement.Managers, func(in api.Instance) bool { return in.Name == d.Name })
	})
	if len(pending) == 0 {
		return nil
	}
	have, err := hr.client.Users(ctx)
	if err != nil {
		return err
	}
	for _, d := range pending {
		for _, daemon := range [][2]string{{manager(d.Name), "mgr"}, {metadata(d.Name), "mds"}, {gateway(d.Name)}} {
			if !slices.ContainsFunc(have, func(e entity) bool { return e.Entity == daemon[0] }) {
				continue
			}
			if err := hr.client.Do(ctx, RemoveUser(daemon[0])); err != nil {
				return err
			}
			if daemon[1] != "" {
				_ = hr.client.Do(ctx, FailDaemon(daemon[1], d.Name)) // it is usually not running
			}
		}
		hr.revoked[d.Host] = true
	}
	return nil
}
