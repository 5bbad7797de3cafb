package data

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/vm"
	"roost/appliance/operation"
	"roost/appliance/store"
)

const definitionFile = "openstack.json" // frozen: backups contain it

// Cloud is OpenStack; [vm.Manager] implements it.
type Cloud interface {
	Sources(context.Context) ([]vm.Source, error)
	Describe(context.Context, *vm.Source) (exists bool, err error)
	Restore(context.Context, *operation.Handle, store.Actor, *vm.Restoration) error
	Revive(ctx context.Context, id string) error
}

func (r *run) listCloud(ctx context.Context) (all []*item, err error) {
	if r.site.OpenStack == nil {
		return nil, nil
	}
	if r.placement.Databases.Restore.Pending() { // the present ones may have none of the lost items
		return nil, errors.New("its databases are being restored; wait until roost site status no longer shows that")
	}
	listed, err := r.config.Cloud.Sources(ctx)
	index := sync.OnceValues(r.savedDisks)
	for _, s := range listed {
		i := &item{kind: s.Kind, id: s.ID, name: s.Name, unsaved: s.Unsaved, otherProject: s.OtherProject}
		all = append(all, i)
		if s.Outside {
			continue
		} else if s.Local {
			r.localItem(i, s)
			continue
		}
		i.save = func(ctx context.Context) error { return r.saveInCloud(ctx, s) }
		i.restoreLost = func(ctx context.Context) error { return r.restoreLostDisks(ctx, s, index) }
		i.replace = func(ctx context.Context, b *api.DataBackup) error { return r.replaceInCloud(ctx, s, b) }
		if s.NovaDisk {
			i.untracked = "it has a disk of Nova, which is read in full, unlike a volume"
		}
		if s.Failed && isBackup(r.action) {
			r.checkFailedVolume(i)
		}
	}
	return all, err
}

// checkFailedVolume reports a volume in an error status as unsaved if Ceph does not have it, as after a failed
// creation. Otherwise it is saved like any other.
func (r *run) checkFailedVolume(i *item) {
	if lost, _ := r.isImageLost(vm.VolumeImage(i.id)); lost { // the attempt to save it reports an error
		i.save = nil
		i.unsaved = "the content, which Ceph does not have,"
	}
}

var errDeleted = errors.New("it has just been deleted")

// describeInCloud completes a source with its present state and all its disks. It returns false if it has been deleted.
func (r *run) describeInCloud(ctx context.Context, s *vm.Source) (exists bool, err error) {
	exists, err = r.config.Cloud.Describe(ctx, s)
	if !exists || err != nil || !s.Scratch {
		return exists && err == nil, err
	}
	response, err := r.worker.Call(worker.Request{Images: vm.Pool})
	for _, name := range response.Images {
		addScratchDisks(s, []string{vm.Pool + "/" + name})
	}
	return err == nil, err
}

var scratchDisk = regexp.MustCompile(`^(eph\d+|local|swap)$`)

// addScratchDisks adds the images that are ephemeral or swap disks of a VM. Nova's API does not list those.
func addScratchDisks(s *vm.Source, images []string) {
	for _, image := range images {
		name, _ := strings.CutPrefix(image, vm.Pool+"/"+s.ID+"_disk.")
		if s.Scratch && scratchDisk.MatchString(name) && !slices.Contains(imagesOf(s), image) {
			s.Disks = append(s.Disks, vm.SourceDisk{Name: name, Image: image})
		}
	}
}

func imagesOf(s *vm.Source) (images []string) {
	for _, d := range s.Disks {
		images = append(images, d.Image)
	}
	return images
}

func (r *run) saveInCloud(ctx context.Context, listed vm.Source) error {
	s := listed
	if exists, err := r.describeInCloud(ctx, &s); !exists {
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
		return item, r.confirmStopped(item, s)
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

// confirmStopped checks a VM that should run, but was not on its host. It may have just migrated, and the snapshots of
// its disks are then of different instants.
func (r *run) confirmStopped(item *worker.Item, s *vm.Source) error {
	if item.Consistency != api.ConsistencyStopped || s.Idle {
		return nil
	}
	response, err := r.worker.Call(worker.Request{Describe: s.Disks[0].Image})
	if response.Image == nil || len(response.Image.Users) == 0 {
		return err
	}
	item.Consistency = api.ConsistencyCrash
	if len(s.Disks) > 1 {
		return errors.New("it has just moved to another host")
	}
	return nil
}
