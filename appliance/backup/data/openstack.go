package data

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/vm"
	"roost/appliance/store"
	"roost/images/sleep"
)

const definitionFile = "openstack.json" // frozen: backups contain it

// Cloud is OpenStack; [vm.Manager] implements it.
type Cloud interface {
	Sources(context.Context) ([]vm.Source, error)
	Describe(context.Context, *vm.Source) (exists bool, err error)
	Restore(context.Context, store.Actor, *vm.Restoration) (*api.VMOperation, error)
	Operation(ctx context.Context, id string) (*api.VMOperation, error)
}

func (r *run) listCloud(ctx context.Context) (all []*item, err error) {
	if r.site.OpenStack == nil {
		return nil, nil
	}
	listed, err := r.config.Cloud.Sources(ctx)
	for _, s := range listed {
		i := &item{kind: s.Kind, id: s.ID, name: s.Name, unsaved: s.Unsaved}
		if all = append(all, i); s.Outside {
			continue
		}
		i.save = func(ctx context.Context) error { return r.saveInCloud(ctx, s) }
		i.isLost = func(ctx context.Context) (bool, error) {
			now := s
			if exists, err := r.config.Cloud.Describe(ctx, &now); !exists {
				return false, err
			}
			return r.isImageLost(imagesOf(&now)...)
		}
		i.replace = func(context.Context, *api.DataBackup) error { return errors.ErrUnsupported }
	}
	return all, err
}

func imagesOf(s *vm.Source) (images []string) {
	for _, d := range s.Disks {
		images = append(images, d.Image)
	}
	return images
}

func (r *run) saveInCloud(ctx context.Context, listed vm.Source) error {
	s := listed
	if exists, err := r.config.Cloud.Describe(ctx, &s); !exists {
		return err
	}
	item, err := r.snapshotInCloud(ctx, &s)
	if err == nil {
		_, err = r.worker.Call(worker.Request{Save: item})
	}
	if err != nil {
		if exists, failure := r.config.Cloud.Describe(ctx, &listed); !exists && failure == nil {
			return nil
		}
	}
	return err
}

// snapshotInCloud has the host of a VM take its snapshots, and the worker those that need no host to be consistent.
func (r *run) snapshotInCloud(ctx context.Context, s *vm.Source) (*worker.Item, error) {
	item := &worker.Item{
		Kind: s.Kind, ID: s.ID, Name: s.Name, Files: map[string][]byte{definitionFile: s.Definition},
		Consistency: api.ConsistencyCrash,
	}
	capture := &openstack.CaptureOrder{VM: s.ID, Images: imagesOf(s), Snapshot: snapshotName()}
	for _, d := range s.Disks {
		item.Disks = append(item.Disks,
			worker.Disk{Name: d.Name, Image: d.Image, Snapshot: cmp.Or(d.Snapshot, capture.Snapshot)})
	}
	if err := r.describeDisks(item); err != nil {
		return nil, err
	}
	result, err := r.command(ctx, s.Host, order{Capture: capture})
	switch {
	case err == nil && result.Capture != nil:
		item.Consistency = result.Capture.Consistency
		maps.Copy(item.Files, result.Capture.Files)
		return item, nil
	case err == errNoHost && s.Idle:
		item.Consistency = api.ConsistencyStopped
	case err != errNoHost || len(s.Disks) > 1:
		return nil, cmp.Or(err, errNoHost)
	}
	for _, d := range item.Disks {
		if d.Snapshot != capture.Snapshot {
			continue
		}
		if _, err := r.worker.Call(worker.Request{Snapshot: &d}); err != nil {
			return nil, err
		}
	}
	return item, nil
}

// createInCloud creates a VM or a volume with an operation of package vm, and waits for that.
func (r *run) createInCloud(ctx context.Context, b *api.DataBackup, name string) (err error) {
	in := &vm.Restoration{DataRestoreRequest: *r.job.Restore, Backup: b}
	in.Name = name
	if in.Definition, err = r.readFile(b, definitionFile); err != nil {
		return err
	}
	in.Fill = func(filling context.Context, disk, image string) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		_, err := r.worker.Call(worker.Request{Fill: &worker.Part{Backup: b.ID, Name: disk, Image: image}})
		return cmp.Or(err, filling.Err())
	}
	op, err := r.config.Cloud.Restore(ctx, store.Actor{Name: r.job.By}, in)
	for err == nil && op.State == api.Running {
		if !sleep.For(ctx, time.Second) {
			return ctx.Err()
		}
		op, err = r.config.Cloud.Operation(ctx, op.ID)
	}
	if err == nil && op.State != api.Done {
		err = errors.New(op.Error)
	}
	return err
}
