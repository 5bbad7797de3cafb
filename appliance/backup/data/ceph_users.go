package data

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/component/ceph/admin"
	"roost/appliance/spec"
)

const cephUsersFile = "users.json" // frozen: backups contain it

// CephUsers has the users, options and pools that admins have created in Ceph; [admin.Access] implements it.
// backupd may not read keys.
type CephUsers interface {
	Users(context.Context) ([]admin.User, error)
	AddUser(context.Context, admin.User) error
	OtherPools(ctx context.Context, known []string) ([]string, error)
	HasPlainObjects(ctx context.Context, pool string) (bool, error)
	Options(context.Context) ([]string, error)
}

// listCephUsers returns the one item for the users of applications, and the pools that have no backups.
func (r *run) listCephUsers(ctx context.Context) ([]*item, error) {
	if r.site.Ceph == nil || r.config.CephUsers == nil {
		return nil, nil
	}
	cluster, err := r.config.CephUsers(ctx)
	if err != nil {
		return nil, err
	}
	i := &item{kind: spec.DataCeph, id: worker.UsersName, name: worker.UsersName, grantsAccess: true}
	i.save = func(ctx context.Context) error {
		users, err := cluster.Users(ctx)
		if err != nil {
			return err
		}
		text, _ := json.MarshalIndent(users, "", " ") // these types always encode
		_, err = r.worker.Call(worker.Request{Save: &worker.Item{
			Kind: i.kind, ID: i.id, Name: i.name, Consistency: api.ConsistencyStopped,
			Files: map[string][]byte{cephUsersFile: text},
		}})
		return err
	}
	i.isLost = func(ctx context.Context) (bool, error) {
		b := r.newestOf(i)
		if b == nil {
			return false, nil
		}
		missing, _, err := r.compareCephUsers(ctx, cluster, b)
		return len(missing) > 0, err
	}
	i.replace = func(ctx context.Context, b *api.DataBackup) error { return r.restoreCephUsers(ctx, cluster, b) }
	others, err := r.listOtherPools(ctx, cluster)
	return append(others, i), err
}

// listOtherPools returns the pools that are not in ceph.pools. backupd may not read them.
func (r *run) listOtherPools(ctx context.Context, cluster CephUsers) (all []*item, err error) {
	known, _ := r.pools()
	names, err := cluster.OtherPools(ctx, known)
	for _, name := range names {
		all = append(all, &item{kind: spec.DataCeph, id: name, unsaved: "the pool"})
	}
	return all, err
}

// compareCephUsers returns the users of a backup that Ceph does not have, and those that it has in another form.
func (r *run) compareCephUsers(
	ctx context.Context, cluster CephUsers, b *api.DataBackup,
) (missing, changed []admin.User, err error) {
	var saved []admin.User
	if err := r.readJSON(b, cephUsersFile, &saved); err != nil {
		return nil, nil, err
	}
	present, err := cluster.Users(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, u := range saved {
		switch at := slices.IndexFunc(present, func(p admin.User) bool { return p.Name == u.Name }); {
		case at < 0:
			missing = append(missing, u)
		case present[at].Key != u.Key || !maps.Equal(present[at].Caps, u.Caps):
			changed = append(changed, u)
		}
	}
	return missing, changed, nil
}

// restoreCephUsers adds the missing users. It changes no other, because an admin may have replaced a leaked key.
func (r *run) restoreCephUsers(ctx context.Context, cluster CephUsers, b *api.DataBackup) error {
	if err := r.markUnfinished(ctx, leftPartial); err != nil {
		return err
	}
	missing, changed, err := r.compareCephUsers(ctx, cluster, b)
	for _, u := range missing {
		addErr := cluster.AddUser(ctx, u)
		err = errors.Join(err, addErr)
	}
	for _, u := range changed {
		noteErr := r.note(ctx, "the Ceph user "+u.Name+" keeps its present key and capabilities; to get "+
			"the saved ones, remove it with ceph auth rm, and repeat the restore")
		err = errors.Join(err, noteErr)
	}
	return err
}

func (r *run) createCephUsers(context.Context, *api.DataBackup, string) error {
	return errors.New("the users cannot have another name; use --replace, which adds the missing ones")
}
