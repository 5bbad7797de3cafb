package data

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/vm"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// createInCloud creates a VM, a volume or an image.
func (r *run) createInCloud(ctx context.Context, b *api.DataBackup, name string) error {
	in, err := r.restoration(ctx, b, name)
	if err != nil {
		return err
	}
	in.VolumeBackup = func(id string) *api.DataBackup { return r.nearestBackup(spec.DataVolume, id, b.Time) }
	in.Fill = func(_ context.Context, from *api.DataBackup, disk, image string) error {
		images, err := r.imagesFor(from, []vm.SourceDisk{{Name: disk, Image: image}}, in.Disk == "")
		if err != nil {
			return err
		}
		return r.restoreImages(from, images...) // after a cancellation, the cleanup deletes the volume
	}
	r.addLocalSteps(in)
	in.Read = func(_ context.Context, disk string, to io.WriterAt) error {
		_, err := r.worker.Call(worker.Request{Read: &worker.Part{Backup: b.ID, Name: disk}, To: to})
		return err
	}
	return r.restoreInCloud(ctx, in)
}

// restoreInCloud has package vm run its steps in the job's operation. The end of ctx also ends the worker.
func (r *run) restoreInCloud(ctx context.Context, in *vm.Restoration) error {
	return r.config.Cloud.Restore(ctx, r.op, store.Actor{Name: r.job.By}, in)
}

// nearestBackup returns the backup of an item whose time is nearest to another, or nil.
func (r *run) nearestBackup(kind, id string, to time.Time) (nearest *api.DataBackup) {
	for i := range r.backups.Items {
		b := &r.backups.Items[i]
		if b.Kind == kind && b.Item == id && (nearest == nil || b.Time.Sub(to).Abs() < nearest.Time.Sub(to).Abs()) {
			nearest = b
		}
	}
	return nearest
}

// restoration returns the request for the steps of package vm.
func (r *run) restoration(ctx context.Context, b *api.DataBackup, name string) (*vm.Restoration, error) {
	in := &vm.Restoration{DataRestoreRequest: *r.job.Restore, Backup: b, Files: map[string][]byte{}}
	in.Name = name
	// The next step has the same errors as these two.
	in.Note = func(text string) { _ = r.note(ctx, text) }
	in.Missing = func(reason string) { _ = r.reportMissing(ctx, b.Kind+"/"+name, reason) }
	var err error
	in.Definition, err = r.readFile(b, definitionFile)
	for _, file := range vm.DescriptiveFiles() {
		if err == nil && slices.Contains(b.Files, file) {
			in.Files[file], err = r.readFile(b, file)
		}
	}
	return in, err
}

// replaceDisks creates or replaces the images of disks that belong to an item of the site.
func (r *run) replaceDisks(ctx context.Context, b *api.DataBackup, disks []vm.SourceDisk, firmware bool) error {
	images, err := r.imagesFor(b, disks, firmware)
	if err != nil {
		return err
	}
	return r.replaceImages(ctx, b, images...)
}

// imagesFor returns the images to restore for disks, which have their names in the backup. With firmware, the root disk
// also takes the UEFI variables and the TPM state.
func (r *run) imagesFor(b *api.DataBackup, disks []vm.SourceDisk, firmware bool) (images []worker.Image, err error) {
	for _, d := range disks {
		image := worker.Image{Disk: d.Name, Name: d.Image, MinSize: d.Size, Snapshot: d.Snapshot}
		if firmware && d.Name == b.Disks[0].Name {
			image.Metadata, err = r.savedFirmware(b)
			if err != nil {
				return nil, err
			}
		}
		images = append(images, image)
	}
	return images, nil
}

// savedFirmware returns the metadata for the root disk of a VM. A backup has no such state if the VM's host did not
// respond, so an earlier one is then the source.
func (r *run) savedFirmware(b *api.DataBackup) (map[string]string, error) {
	out := map[string]string{}
	for _, file := range openstack.FirmwareFiles() {
		i := slices.IndexFunc(r.backups.Items, func(o api.DataBackup) bool {
			return itemOf(&o).key() == itemOf(b).key() && !o.Time.After(b.Time) && slices.Contains(o.Files, file)
		})
		if i < 0 {
			continue
		}
		content, err := r.readFile(&r.backups.Items[i], file)
		if err != nil {
			return nil, err
		}
		out[openstack.RestoredKey(file)] = base64.StdEncoding.EncodeToString(content)
	}
	return out, nil
}

// replaceInCloud replaces the disks of a VM or a volume. The content of an image is only restored if it is lost.
func (r *run) replaceInCloud(ctx context.Context, s vm.Source, b *api.DataBackup) error {
	i := &item{kind: s.Kind, id: s.ID, name: s.Name}
	if exists, err := r.describeInCloud(ctx, &s); !exists {
		return cmp.Or(err, errDeleted)
	}
	if s.Kind == vm.KindImage {
		return r.replaceImage(ctx, i, &s, b)
	}
	saved, err := r.savedImages(b)
	if err != nil {
		return err
	}
	if s.ID == b.Item { // an interrupted replacement may have left them missing
		addScratchDisks(&s, imagesIn(saved))
	}
	disks, kept, omitted, err := matchDisks(&s, b, saved)
	if err != nil {
		return err
	}
	in, err := r.restoration(ctx, b, s.Name)
	if err != nil {
		return err
	}
	in.Replaced = &s
	in.Overwrite = func(ctx context.Context) error { return r.replaceDisks(ctx, b, disks, true) }
	if err := r.restoreInCloud(ctx, in); err != nil {
		return err
	}
	for _, name := range kept {
		in.Note(i.String() + ": its disk " + name + " is not in the backup, and remains as it is")
	}
	for _, name := range omitted {
		in.Missing(fmt.Sprintf("it does not have the disk %s; run roost backup restore %.12s NAME --disk %[1]s",
			name, b.ID))
	}
	return nil
}

func (r *run) replaceImage(ctx context.Context, i *item, s *vm.Source, b *api.DataBackup) error {
	if s.ID != b.Item {
		return fmt.Errorf("the backup is of another image, and the content of %s cannot change; give a new name "+
			"instead of --replace", i)
	}
	if lost, err := r.isImageLost(imagesOf(s)...); !lost {
		return cmp.Or(err, r.note(ctx, i.String()+" has its content, which never changes"))
	}
	return r.replaceDisks(ctx, b, s.Disks, false)
}

func imagesIn(saved map[string]savedImage) (images []string) {
	for _, disk := range slices.Sorted(maps.Keys(saved)) {
		images = append(images, saved[disk].Image)
	}
	return images
}

// matchDisks returns the disks of a source that a backup replaces, with their names in that backup, and the names of
// the other disks of the source and of the backup. The root disks always match. Others match by their images, or by
// their names if the backup is of another VM: a name such as sdb passes from a removed disk to the next.
func matchDisks(
	s *vm.Source, b *api.DataBackup, saved map[string]savedImage,
) (matched []vm.SourceDisk, kept, omitted []string, err error) {
	left := slices.Clone(b.Disks)
	for n, d := range s.Disks {
		i := slices.IndexFunc(left, func(was api.DataBackupDisk) bool {
			return n == 0 || s.ID == b.Item && saved[was.Name].Image == d.Image || s.ID != b.Item && was.Name == d.Name
		})
		if i < 0 {
			kept = append(kept, d.Name)
			continue
		}
		if d.Size > 0 && left[i].Size > d.Size {
			return nil, nil, nil, fmt.Errorf("%s has %d MiB in the backup; enlarge it to that first",
				d.Name, left[i].Size>>20)
		}
		d.Name = left[i].Name
		matched = append(matched, d)
		left = slices.Delete(left, i, i+1)
	}
	for _, d := range left {
		omitted = append(omitted, d.Name)
	}
	return matched, kept, omitted, nil
}

// savedDisk is a disk in a backup.
type savedDisk struct {
	backup *api.DataBackup
	name   string
}

// savedDisks returns the newest copy of each image of OpenStack. A volume may have been attached or detached since its
// backup, which is then that of another item.
func (r *run) savedDisks() (map[string]savedDisk, error) {
	out := map[string]savedDisk{}
	for _, b := range r.newest() {
		if b.Kind == spec.DataImage {
			out[vm.GlanceImage(b.Item)] = savedDisk{b, onlyDisk}
		}
		if b.Kind != spec.DataVM && b.Kind != spec.DataVolume || r.excludes(itemOf(b)) {
			continue
		}
		saved, err := r.savedImages(b)
		if err != nil {
			return nil, fmt.Errorf("cannot read the backup of %s; exclude that item to continue: %w", itemOf(b), err)
		}
		for name, disk := range saved {
			if other, found := out[disk.Image]; !found || other.backup.Time.Before(b.Time) {
				out[disk.Image] = savedDisk{b, name}
			}
		}
	}
	return out, nil
}

// restoreLostDisks restores the missing images of a source, and changes no other. It never creates an empty one, so a
// VM cannot start while a disk is missing.
func (r *run) restoreLostDisks(ctx context.Context, s vm.Source, index func() (map[string]savedDisk, error)) error {
	i := &item{kind: s.Kind, id: s.ID, name: s.Name}
	found, err := r.findLostDisks(ctx, &s, index)
	switch {
	case api.Conflict.In(err): // so it has no backup in this state
		return r.reportMissing(ctx, i.String(), err.Error())
	case err != nil:
		return r.attempt(ctx, "checking", i.String(), func() error { return err })
	case len(found.lost) > 0:
		err = r.attempt(ctx, "restoring", i.String(), func() error {
			for b, disks := range found.lost {
				if err := r.op.CancelableStep(ctx, "restoring "+i.String()); err != nil {
					return err
				}
				if err := r.replaceDisks(ctx, b, disks, b.Item == s.ID); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err == nil && len(found.lost) > 0 && len(found.kept) > 0 {
		err = r.note(ctx, i.String()+" keeps the disks that were not lost, which may be newer: "+
			strings.Join(found.kept, ", "))
	}
	if err == nil && len(found.lost) > 0 && s.Unsaved != "" && r.awaitsData(ctx) {
		err = r.reportMissing(ctx, i.String()+" disk eph0",
			"no backup has "+s.Unsaved+", so it is empty unless the VM's host has kept it")
	}
	for _, name := range found.unsaved {
		reason := "it cannot start: its disk " + name + " is lost, and has no backup"
		if len(s.Disks) == 1 {
			reason = lostForGood
		}
		if err == nil {
			err = r.reportMissing(ctx, i.String(), reason)
		}
	}
	return err
}

// lostDisks is the state of the disks of a source.
type lostDisks struct {
	lost    map[*api.DataBackup][]vm.SourceDisk // disks by the backups that have them, with their names there
	unsaved []string                            // names of those that are lost, and have no backup
	kept    []string                            // names of those that are not lost
}

func (r *run) findLostDisks(
	ctx context.Context, s *vm.Source, index func() (map[string]savedDisk, error),
) (out lostDisks, err error) {
	if exists, err := r.config.Cloud.Describe(ctx, s); !exists || err != nil {
		return out, err
	}
	saved, err := index()
	if err != nil {
		return out, err
	}
	addScratchDisks(s, slices.Sorted(maps.Keys(saved)))
	out.lost = map[*api.DataBackup][]vm.SourceDisk{}
	for _, d := range s.Disks {
		missing, err := r.isImageLost(d.Image)
		switch from, found := saved[d.Image]; {
		case err != nil:
			return out, err
		case !missing:
			out.kept = append(out.kept, d.Name)
		case !found:
			out.unsaved = append(out.unsaved, d.Name)
		default:
			d.Name = from.name
			out.lost[from.backup] = append(out.lost[from.backup], d)
		}
	}
	return out, nil
}
