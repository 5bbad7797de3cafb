package data

import (
	"context"
	"errors"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/spec"
	"roost/appliance/store"
)

func (r *run) hasBuckets() bool { return r.site.Ceph != nil && r.site.Ceph.Objects }

func (r *run) callBucket(request worker.Tree) (*worker.Response, error) {
	if !r.hasBuckets() {
		return &worker.Response{}, errors.New("the site has no S3 gateway; set ceph.objects, or export the backup")
	}
	return r.worker.Call(worker.Request{Bucket: &request})
}

// restoreBucket sends a request of a restore. After Ceph has started empty, a client may have created its bucket again.
// That bucket is still lost, but its objects are newer than the backup.
func (r *run) restoreBucket(ctx context.Context, request worker.Tree) (*worker.Response, error) {
	if err := r.config.Store.View(ctx, func(tx *store.Tx) error {
		request.Merge = r.job.Restore.All && request.Backup != "" && store.AwaitsData(tx)
		return nil
	}); err != nil {
		return &worker.Response{}, err
	}
	return r.callBucket(request)
}

// listBuckets returns an item for the users of the gateway, and the buckets. A user is older than its buckets, so the
// backup of the users has every owner.
func (r *run) listBuckets(context.Context) ([]*item, error) {
	if !r.hasBuckets() {
		return nil, nil
	}
	response, err := r.callBucket(worker.Tree{Action: worker.Names})
	all := []*item{r.bucketItem(worker.UsersName)}
	for _, name := range response.Buckets {
		all = append(all, r.bucketItem(name))
	}
	return all, err
}

func (r *run) bucketItem(name string) *item {
	i := &item{kind: spec.DataBucket, id: name, name: name, grantsAccess: name == worker.UsersName}
	i.save = func(context.Context) error {
		to := &worker.Item{Kind: i.kind, ID: name, Name: name, Consistency: api.ConsistencyCrash}
		_, err := r.callBucket(worker.Tree{Action: worker.Save, Name: name, Item: to})
		return err
	}
	i.isLost = func(ctx context.Context) (bool, error) {
		request := worker.Tree{Action: worker.Check, Name: name}
		if b := r.newestOf(i); b != nil {
			request.Backup = b.ID
		} else if name == worker.UsersName {
			return false, nil
		}
		response, err := r.restoreBucket(ctx, request)
		return response.Lost, err
	}
	i.replace = func(ctx context.Context, b *api.DataBackup) error {
		if (name == worker.UsersName) != (b.Item == worker.UsersName) {
			return errors.New("the users and a bucket cannot replace each other")
		}
		state := leftLocked
		if name == worker.UsersName {
			state = leftPartial
		}
		if err := r.markUnfinished(ctx, state); err != nil {
			return err
		}
		_, err := r.restoreBucket(ctx, worker.Tree{Action: worker.Replace, Name: name, Backup: b.ID})
		return err
	}
	return i
}

// createBucket creates a bucket. A restore of a lost site first creates the missing users, one of which may own it.
func (r *run) createBucket(ctx context.Context, b *api.DataBackup, name string) error {
	if b.Item == worker.UsersName || name == worker.UsersName {
		return errors.New("the users cannot have another name; use --replace, which adds the missing ones")
	}
	users := r.bucketItem(worker.UsersName)
	if saved := r.newestOf(users); r.restoresUsers(ctx) && saved != nil && !r.excludes(users) {
		if err := users.replace(ctx, saved); err != nil {
			return err
		}
	}
	if err := r.markUnfinished(ctx, leftLocked); err != nil {
		return err
	}
	_, err := r.callBucket(worker.Tree{Action: worker.Create, Name: name, Backup: b.ID})
	return err
}
