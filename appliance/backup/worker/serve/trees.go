package serve

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"

	"roost/appliance/backup/bucket"
	"roost/appliance/backup/cephfs"
	"roost/appliance/backup/repository"
	"roost/appliance/backup/worker"
)

const settingsFile, usersFile = "bucket.json", "users.json" // frozen: backups contain them

var errNoCeph = errors.New("the site has no Ceph")

// findTree returns a backup that has a tree.
func (s *server) findTree(ctx context.Context, id string) (*repository.Backup, error) {
	if err := s.open(ctx); err != nil {
		return nil, err
	}
	b, err := s.find(ctx, id)
	if err == nil && b.Tree == nil {
		err = errors.New("the backup has no files or objects")
	}
	return b, err
}

// saver returns a function that saves an item with a tree, which may be nil.
func (s *server) saver(ctx context.Context, item *worker.Item) func(*repository.Tree) error {
	return func(tree *repository.Tree) error {
		if err := s.open(ctx); err != nil {
			return err
		}
		return s.save(ctx, item, tree)
	}
}

func (s *server) serveFiles(ctx context.Context, r *worker.Tree, out *worker.Response) (err error) {
	if s.config.Ceph == nil {
		return errNoCeph
	}
	if s.files == nil {
		s.files, err = cephfs.Connect(ctx, *s.config.Ceph)
		if err != nil {
			return err
		}
	}
	to := cephfs.Place{Volume: r.Name, Quota: r.Quota, Directory: r.Directory}
	switch r.Action {
	case worker.Save:
		return s.files.Read(r.Name, s.saver(ctx, r.Item))
	case worker.Check:
		out.Lost, err = s.files.IsLost(r.Name, r.Snapshot)
		return err
	case worker.Exists:
		out.Exists, err = s.files.Exists(r.Name)
		return err
	case worker.Snapshots:
		out.Snapshots, err = s.files.Snapshots()
		return err
	case worker.Remove:
		return s.files.Remove(r.Name)
	case worker.Clean:
		return s.files.Sweep()
	case worker.Commit:
		out.Aside, err = s.files.Commit(to)
		return err
	}
	b, err := s.findTree(ctx, r.Backup)
	if err != nil {
		return err
	}
	extract := func(d repository.Destination) error { return s.repository.Extract(ctx, b, d) }
	return s.files.Stage(to, extract)
}

func (s *server) serveBucket(ctx context.Context, r *worker.Tree, out *worker.Response) (err error) {
	if s.config.Ceph == nil {
		return errNoCeph
	}
	if s.gateway == nil {
		gateway, err := bucket.Connect(ctx, *s.config.Ceph, s.config.Gateways.URLs, s.config.Gateways.Root)
		if err != nil {
			return err
		}
		s.gateway = gateway
	}
	switch {
	case r.Action == worker.Names:
		out.Buckets, err = s.gateway.Buckets(ctx)
	case r.Action == worker.Versions:
		out.OldVersions, err = s.gateway.HasOldVersions(ctx, r.Name)
	case r.Name == worker.UsersName:
		err = s.serveUsers(ctx, r, out)
	case r.Action == worker.Check:
		out.Lost, err = s.isBucketLost(ctx, r)
	case r.Action == worker.Save:
		err = s.saveBucket(ctx, r)
	default:
		err = s.restoreBucket(ctx, r)
	}
	return err
}

func addJSON(to *worker.Item, name string, value any) {
	text, _ := json.MarshalIndent(value, "", " ") // these types always encode
	to.Files = map[string][]byte{name: text}
}

func (s *server) readJSON(ctx context.Context, backup, name string, out any) error {
	if err := s.open(ctx); err != nil {
		return err
	}
	text, err := s.readFile(ctx, &worker.Part{Backup: backup, Name: name})
	if err != nil {
		return err
	}
	return json.Unmarshal(text, out)
}

func (s *server) serveUsers(ctx context.Context, r *worker.Tree, out *worker.Response) error {
	if r.Action == worker.Save {
		users, err := s.gateway.Users(ctx)
		if err != nil {
			return err
		}
		addJSON(r.Item, usersFile, users)
		return s.saver(ctx, r.Item)(nil)
	}
	var saved bucket.Users
	if err := s.readJSON(ctx, r.Backup, usersFile, &saved); err != nil {
		return err
	}
	missing, err := s.gateway.MissingUsers(ctx, saved)
	out.Lost = len(missing) > 0
	if err != nil || r.Action == worker.Check {
		return err
	}
	return s.gateway.PutUsers(ctx, missing)
}

func (s *server) isBucketLost(ctx context.Context, r *worker.Tree) (bool, error) {
	if lost, err := s.gateway.IsLost(ctx, r.Name); lost || err != nil || !r.Merge {
		return lost, err
	}
	b, err := s.findTree(ctx, r.Backup)
	if err != nil {
		return false, err
	}
	return s.gateway.Misses(ctx, r.Name, s.repository.Entries(ctx, b))
}

// saveBucket succeeds if the bucket has been deleted.
func (s *server) saveBucket(ctx context.Context, r *worker.Tree) error {
	settings, err := s.gateway.Settings(ctx, r.Name)
	if settings == nil {
		return err
	}
	addJSON(r.Item, settingsFile, settings)
	if err = s.gateway.Read(ctx, r.Name, s.saver(ctx, r.Item)); err != nil {
		if names, failure := s.gateway.Buckets(ctx); failure == nil && !slices.Contains(names, r.Name) {
			return nil
		}
	}
	return err
}

func (s *server) restoreBucket(ctx context.Context, r *worker.Tree) error {
	settings := &bucket.Settings{}
	b, err := s.findTree(ctx, r.Backup)
	if err == nil {
		err = s.readJSON(ctx, b.ID, settingsFile, settings)
	}
	if err != nil {
		return err
	}
	return s.gateway.Restore(ctx, bucket.Restoration{
		Bucket: r.Name, Saved: settings, Replace: r.Action == worker.Replace, Merge: r.Merge,
		Verify: func() error { return s.repository.Verify(ctx, b) },
		Objects: func(visit func(*repository.Entry, io.Reader) error) error {
			return s.repository.ReadTree(ctx, b, visit)
		},
	})
}
