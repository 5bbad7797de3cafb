package ceph

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// The manager, metadata server and gateway of a host have users of their own. A forgotten host that still runs must not
// take over one of these roles, so the coordinator removes its users, and the host does not import them again.

// importUser adds the user of a daemon to the cluster, unless this host has done so before. If the daemon has to be
// started again, its user may be missing, and is imported if the site confirms that the host is still part of it.
func (b *reconciler) importUser(ctx context.Context, user string) error {
	keys, err := b.keys()
	if err != nil {
		return err
	}
	text := keyring(user, keys[user], capsOf(user, nil))
	file, digest := user+".imported", fmt.Sprintf("%x %d\n", sha256.Sum256([]byte(text)), b.placement.Generation)
	if again := b.seen.remember("start " + user); string(b.read(file)) == digest && (!again || !b.isMember(ctx)) {
		return nil
	}
	if _, err := b.ceph(ctx, []byte(text), "auth", "import", "--in-file", "-"); err != nil {
		return err
	}
	return b.Keys.Write(file, []byte(digest))
}

// outdatedUsers returns the users whose capabilities have not been updated since the daemon started. An old cluster
// can have stored fewer, and release 0.4 grants operators more, also again after a rollback.
func (b *reconciler) outdatedUsers() (users []string) {
	if slices.Contains(b.spec.Pools, spec.ServicePool) {
		users = append(users, userVolumes)
	}
	if slices.Contains(b.spec.Pools, poolGlance) {
		users = append(users, userCinder)
	}
	if slices.Contains(b.spec.Pools, poolKubernetes) {
		users = append(users, userKubernetes)
	}
	return slices.DeleteFunc(users, func(user string) bool { return b.seen.remembers("update " + user) })
}

func (b *reconciler) hasCurrentCaps(context.Context) error {
	if users := b.outdatedUsers(); len(users) > 0 {
		return fmt.Errorf("the capabilities of %s have not been updated yet", users[0])
	}
	return nil
}

func (b *reconciler) updateCaps(ctx context.Context) error {
	keys, err := b.keys()
	if err != nil {
		return err
	}
	for _, user := range b.outdatedUsers() {
		text := clientEntry(user, keys, b.spec.Pools)
		if _, err := b.ceph(ctx, []byte(text), "auth", "import", "--in-file", "-"); err != nil {
			return err
		}
		b.seen.remember("update " + user)
	}
	return nil
}

// isMember reports whether the site responds, and issues keys to this host.
func (b *reconciler) isMember(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, socketTimeout)
	defer cancel()
	_, err := b.Join(ctx, api.CredentialRequest{Schema: 1})
	return err == nil
}

// revokeUsers removes the users of forgotten hosts, and makes their daemons sign off. A successor with the same name
// replaces the keys instead.
func (b *reconciler) revokeUsers(ctx context.Context) error {
	pending := slices.DeleteFunc(slices.Clone(b.placement.Departures), func(d api.Departure) bool {
		return d.State == api.Draining || b.seen.remembers("revoke "+d.Host) ||
			slices.ContainsFunc(b.placement.Managers, func(in api.Instance) bool { return in.Name == d.Name })
	})
	if len(pending) == 0 {
		return nil
	}
	type entry struct{ Entity string }
	var users struct {
		All []entry `json:"auth_dump"`
	}
	if err := b.query(ctx, &users, "auth", "ls"); err != nil {
		return err
	}
	for _, d := range pending {
		for _, daemon := range [][2]string{{manager(d.Name), "mgr"}, {metadata(d.Name), "mds"}, {gateway(d.Name)}} {
			if !slices.Contains(users.All, entry{daemon[0]}) {
				continue
			}
			if _, err := b.ceph(ctx, nil, "auth", "rm", daemon[0]); err != nil {
				return err
			}
			if daemon[1] != "" {
				_, _ = b.ceph(ctx, nil, daemon[1], "fail", d.Name) // it is usually not running
			}
		}
		b.seen.remember("revoke " + d.Host)
	}
	return nil
}

// remember records an event until the daemon restarts, and reports whether it has occurred before.
func (o *observations) remember(event string) (again bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if again = slices.Contains(o.events, event); !again {
		o.events = append(o.events, event)
	}
	return again
}

func (o *observations) remembers(event string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Contains(o.events, event)
}
