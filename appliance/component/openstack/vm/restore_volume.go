package vm

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"roost/appliance/api"
)

// restoredDisk is a disk of the saved item.
type restoredDisk struct {
	name   string      // name in the VM
	volume savedVolume // empty for a disk that nova has created
	from   *api.DataBackup
	data   api.DataBackupDisk // disk in that backup
}

// savedDisks returns the disks in the backup.
func (r *restoration) savedDisks() (disks []restoredDisk) {
	for _, d := range r.in.Backup.Disks {
		disks = append(disks, restoredDisk{name: d.Name, volume: r.saved.Volumes[d.Name], from: r.in.Backup, data: d})
	}
	return disks
}

// isRoot reports whether a VM has booted from a disk.
func (r *restoration) isRoot(d restoredDisk) bool {
	return r.in.Backup.Kind == KindVM && d.name == r.in.Backup.Disks[0].Name
}

// planVolume adds the steps that restore one disk as a volume.
func (r *restoration) planVolume(ctx context.Context) error {
	disks := r.savedDisks()
	i := slices.IndexFunc(disks, func(d restoredDisk) bool { return d.name == r.in.Disk || r.in.Disk == "" })
	switch {
	case i < 0:
		return api.NotFound.Errorf("the backup has no disk %.80q", r.in.Disk)
	case !r.volumes:
		return conflict("add Ceph to the site, or use roost backup export", "the site has no volumes")
	case r.isRoot(disks[i]):
		r.hardware, _ = r.saved.hardware(disks[i].name)
	}
	var id string
	r.addCancelable("restoring the volume", func(ctx context.Context) (err error) {
		id, err = r.restoreVolume(ctx, disks[i], r.in.Name)
		return err
	})
	r.add("finishing", func(ctx context.Context) error {
		return r.remove(ctx, cinder, "volumes/"+id+"/metadata/"+markKey) // the cleanup then leaves it
	})
	return freeRoom(r.checkPool(ctx, gibibytes(disks[i].data.Size)))
}

// restoreVolume returns a marked volume with the content of a disk. Until then, its name warns against its use.
func (r *restoration) restoreVolume(ctx context.Context, d restoredDisk, name string) (id string, err error) {
	request := object{"name": "incomplete-" + name, "size": gibibytes(d.data.Size)}
	if d.volume.Description != "" {
		request["description"] = d.volume.Description
	}
	if err := r.matchType(ctx, d, request); err != nil {
		return "", err
	}
	metadata := maps.Clone(d.volume.Metadata)
	delete(metadata, "readonly") // cinder shows these two of its own among them
	delete(metadata, "attached_mode")
	id, err = r.requestVolume(ctx, request, metadata)
	if err != nil {
		return "", err
	}
	err = r.copy(ctx, func(ctx context.Context) error { return r.in.Fill(ctx, d.from, d.data.Name, VolumeImage(id)) })
	if err != nil {
		return "", err
	}
	for action, options := range r.volumeSettings(d) {
		if err := r.volumeAction(ctx, id, action, options); err != nil {
			return "", err
		}
	}
	return id, r.send(ctx, cinder, http.MethodPut, "volumes/"+id, object{"volume": object{"name": name}}, nil)
}

// matchType adds the type of a volume to a request, if the site has it.
func (r *restoration) matchType(ctx context.Context, d restoredDisk, request object) error {
	if d.volume.Type == "" {
		return nil
	}
	var page struct {
		Types []resource `json:"volume_types"`
	}
	if err := r.get(ctx, cinder, "types?is_public=none", &page); err != nil {
		return err
	}
	if i := slices.IndexFunc(page.Types, func(t resource) bool { return t.Name == d.volume.Type }); i >= 0 {
		request["volume_type"] = page.Types[i].ID
	} else {
		r.in.Note(fmt.Sprintf("%s has the default volume type, because the site has no type %.80q",
			d.name, d.volume.Type))
	}
	return nil
}

// volumeSettings returns the options of cinder's actions that complete a volume, by action.
func (r *restoration) volumeSettings(d restoredDisk) map[string]object {
	actions := map[string]object{}
	properties := map[string]string{}
	maps.Copy(properties, d.volume.Image)
	if r.isRoot(d) { // nova takes the hardware from them
		maps.DeleteFunc(properties, func(key, _ string) bool { return isGuestProperty(key) })
		maps.Copy(properties, r.hardware)
	}
	if len(properties) > 0 {
		actions["os-set_image_metadata"] = object{"metadata": properties}
	}
	if r.isRoot(d) || d.volume.Bootable == "true" {
		actions["os-set_bootable"] = object{"bootable": true}
	}
	if d.volume.Metadata["readonly"] == "True" {
		actions["os-update_readonly_flag"] = object{"readonly": true}
	}
	return actions
}
