package serve

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"syscall"

	"roost/appliance/backup/repository"
	"roost/appliance/backup/worker"
	"roost/appliance/component/ceph/rbd"
)

// serveCeph serves the requests that also work without the target.
func (s *server) serveCeph(ctx context.Context, r worker.Request, out *worker.Response) (err error) {
	switch err = s.connect(ctx); {
	case err != nil:
	case r.Images != "":
		out.Images, out.Namespaces, err = s.ceph.List(r.Images)
	case r.Describe != "":
		out.Image, err = s.ceph.Describe(r.Describe)
	case r.Remove != "":
		err = s.ceph.Remove(r.Remove)
	case r.Snapshot != nil:
		out.Settled, err = s.ceph.TakeSnapshot(r.Snapshot.Image, r.Snapshot.Snapshot)
	default:
		err = s.sweep(ctx, r.Sweep)
	}
	return err
}

// addDisks adds snapshots in Ceph to an item.
func (s *server) addDisks(ctx context.Context, item *repository.Item, disks []worker.Disk) error {
	var snapshots []*rbd.Snapshot
	for _, d := range disks {
		if err := s.connect(ctx); err != nil {
			return err
		}
		snapshot, err := s.ceph.Snapshot(d.Image, d.Snapshot)
		if err != nil {
			return err
		}
		disk := diskOf(d.Name, snapshot)
		if d.Unsettled {
			disk.Version = ""
		}
		snapshots = append(snapshots, snapshot)
		item.Disks = append(item.Disks, disk)
	}
	item.Confirm = func(context.Context) (err error) {
		for _, snapshot := range snapshots {
			err = cmp.Or(err, snapshot.Confirm())
		}
		return err
	}
	return nil
}

func diskOf(name string, snapshot *rbd.Snapshot) repository.Disk {
	changes := func(_ context.Context, since string, report func(offset, length int64)) error {
		known, err := snapshot.Changes(since, report)
		if err == nil && !known {
			err = repository.ErrUnknownVersion
		}
		return err
	}
	return repository.Disk{Name: name, Size: snapshot.Size, Data: snapshot, Version: snapshot.Version, Changes: changes}
}

// findDisk returns a disk and its backup, and connects to Ceph.
func (s *server) findDisk(ctx context.Context, id, name string) (*repository.Backup, *repository.SavedDisk, error) {
	b, err := s.find(ctx, id)
	if err != nil {
		return nil, nil, err
	}
	if b.Disk(name) == nil {
		return nil, nil, fmt.Errorf("the backup has no disk %.80q", name)
	}
	return b, b.Disk(name), s.connect(ctx)
}

func (s *server) fill(ctx context.Context, part *worker.Part) error {
	b, _, err := s.findDisk(ctx, part.Backup, part.Name)
	if err != nil {
		return err
	}
	image := rbd.Writer{Cluster: s.ceph, Image: part.Image}
	return cmp.Or(s.repository.ReadDisk(ctx, b, part.Name, image), image.Close())
}

func (s *server) restore(ctx context.Context, in *worker.Restoration) error {
	if err := s.connect(ctx); err != nil {
		return err
	}
	if err := s.stage(ctx, in); err != nil {
		s.removeStaged()
		return err
	}
	if in.StageOnly {
		return nil
	}
	return s.commit(ctx, in)
}

// stage copies the disks of a backup to images with temporary names.
func (s *server) stage(ctx context.Context, in *worker.Restoration) error {
	if err := s.checkReplaceable(in); err != nil {
		return err
	}
	for _, image := range in.Images {
		_, disk, err := s.findDisk(ctx, in.Backup, image.Disk)
		if err != nil {
			return err
		}
		name, err := s.ceph.Stage(image.Name, max(disk.Size, image.MinSize), image.Settings)
		s.staged = append(s.staged, name)
		if err != nil {
			return err
		}
		if err := s.fill(ctx, &worker.Part{Backup: in.Backup, Name: image.Disk, Image: name}); err != nil {
			return err
		}
	}
	return nil
}

// commit gives the staged images their names.
func (s *server) commit(ctx context.Context, in *worker.Restoration) error {
	if err := s.connect(ctx); err != nil {
		return err
	}
	defer s.removeStaged()
	snapshots := map[string]string{}
	for _, image := range in.Images {
		snapshots[image.Name] = image.Snapshot
	}
	if err := s.checkReplaceable(in); err != nil {
		return err
	}
	return s.ceph.Commit(snapshots)
}

func (s *server) removeStaged() {
	for _, name := range s.staged {
		_ = s.ceph.Remove(name) // otherwise the next sweep does
	}
	s.staged = nil
}

// checkReplaceable also keeps each image from shrinking, because its owner has recorded the size.
func (s *server) checkReplaceable(in *worker.Restoration) error {
	for i, image := range in.Images {
		switch have, err := s.ceph.Describe(image.Name); {
		case err != nil:
			return err
		case have == nil:
		case !in.Replace:
			return fmt.Errorf("%s exists already; choose another name, or use --replace", image.Name)
		case len(have.Users) > 0:
			return fmt.Errorf("%s is in use by %s; stop its VM, pods or service group first", image.Name, have.Users[0])
		case len(have.Snapshots) > 0:
			return fmt.Errorf("%s has the snapshot %s; delete that, or restore under another name", image.Name,
				have.Snapshots[0])
		default:
			in.Images[i].MinSize = max(image.MinSize, have.Size)
		}
	}
	return nil
}

// comparison receives the chunks of a restore, and compares them with a snapshot.
type comparison struct {
	snapshot  *rbd.Snapshot
	remaining map[int64]bool // offsets of the small chunks that have data in the snapshot
	buffer    []byte
}

var errDifferent = errors.New("the backup differs from its snapshot in Ceph")

func (c *comparison) WriteAt(p []byte, offset int64) (int, error) {
	for at := offset; at < offset+int64(len(p)); at += repository.SmallChunkSize {
		delete(c.remaining, at)
	}
	n, err := c.snapshot.ReadAt(c.buffer[:len(p)], offset)
	if err == nil && !bytes.Equal(p, c.buffer[:len(p)]) {
		err = fmt.Errorf("%w, in the chunk at byte %d", errDifferent, offset)
	}
	return n, err
}

// compare removes a snapshot that differs, so that the next backup reads everything.
func (s *server) compare(ctx context.Context, part *worker.Part) error {
	b, disk, err := s.findDisk(ctx, part.Backup, part.Name)
	if err != nil || disk.Version == "" {
		return err
	}
	snapshot, err := s.ceph.Version(part.Image, disk.Version)
	if snapshot == nil || err != nil {
		return err
	}
	c := &comparison{snapshot, map[int64]bool{}, make([]byte, repository.ChunkSize)}
	if _, err = snapshot.Changes("", func(offset, _ int64) { c.remaining[offset] = true }); err == nil {
		err = s.repository.ReadDisk(ctx, b, part.Name, c)
	}
	zeros := make([]byte, repository.SmallChunkSize)
	for _, offset := range slices.Sorted(maps.Keys(c.remaining)) {
		if err == nil {
			_, err = c.WriteAt(zeros[:min(repository.SmallChunkSize, snapshot.Size-offset)], offset)
		}
	}
	if errors.Is(err, errDifferent) && snapshot.Confirm() != nil {
		return nil // it has just been deleted
	} else if errors.Is(err, errDifferent) && !s.config.ReadOnly {
		return errors.Join(err, s.ceph.RemoveSnapshot(part.Image, path.Base(disk.Version)))
	}
	return err
}

// sweep keeps the snapshots of the items' newest backups. It also works without the target.
func (s *server) sweep(ctx context.Context, in *worker.Sweep) (err error) {
	keep := []string{}
	if in.Blind {
		keep = nil
	} else if len(in.Items) > 0 {
		keep = s.newestVersions(ctx, in.Items)
	}
	for _, pool := range in.Pools {
		if failure := s.ceph.Sweep(pool, keep); !errors.Is(failure, syscall.ENOENT) {
			err = cmp.Or(err, failure)
		}
	}
	return err
}

// newestVersions returns nil if it cannot read the repository.
func (s *server) newestVersions(ctx context.Context, items []string) []string {
	if s.open(ctx) != nil {
		return nil
	}
	all, err := s.repository.List(ctx, "")
	if err != nil {
		return nil
	}
	out := []string{}
	for i, b := range all {
		if (i == 0 || all[i-1].Item != b.Item) && slices.Contains(items, b.Item) {
			for _, d := range b.Disks {
				out = append(out, d.Version)
			}
		}
	}
	return out
}
