package data

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/component/ceph/pool"
	"roost/appliance/component/ceph/rbd"
	"roost/appliance/operation"
	"roost/appliance/spec"
	"roost/appliance/store"
)

const (
	imagesFile = "rbd.json" // frozen: backups contain it
	onlyDisk   = "disk"     // frozen: name of the disk of an item that has one

	cloneMark = "roost.clone" // metadata; with the value new, the volume driver grows the file system before its mount
)

// savedImage is the value for a disk in [imagesFile].
type savedImage struct {
	rbd.Settings
	Image     string   `json:"image"`               // POOL/NAME
	Snapshots []string `json:"snapshots,omitempty"` // names of those that it had; the backup does not have their data
}

func snapshotName() string { return rbd.SnapshotPrefix + operation.NewID() }

var errNoImage = errors.New("its image is missing in Ceph; restore it with roost backup restore --all, or exclude it")

// describeDisks adds [imagesFile] to an item. It must precede the snapshots, so that no blank volume is saved with the
// marks of a formatted one.
func (r *run) describeDisks(to *worker.Item) error {
	saved := map[string]savedImage{}
	for _, d := range to.Disks {
		response, err := r.worker.Call(worker.Request{Describe: d.Image})
		if response.Image == nil {
			return cmp.Or(err, errNoImage)
		}
		if response.Image.Metadata["roost.filesystem"] == "making" { // the driver would format the restored volume
			delete(response.Image.Metadata, "roost.filesystem")
		}
		if response.Image.Metadata[cloneMark] == "ready" { // it would not grow it
			delete(response.Image.Metadata, cloneMark)
		}
		saved[d.Name] = savedImage{response.Image.Settings, d.Image, response.Image.Snapshots}
	}
	if to.Files == nil {
		to.Files = map[string][]byte{}
	}
	to.Files[imagesFile], _ = json.Marshal(saved) // these types always encode
	return nil
}

// savedImages returns the content of a backup's [imagesFile], by the name of the disk. It may have none.
func (r *run) savedImages(b *api.DataBackup) (saved map[string]savedImage, err error) {
	if slices.Contains(b.Files, imagesFile) {
		err = r.readJSON(b, imagesFile, &saved)
	}
	return saved, err
}

// saveImage saves an item that is one image. The host with a name freezes its file system, if it has mounted one.
func (r *run) saveImage(ctx context.Context, to *worker.Item, image, host string) error {
	to.Disks = []worker.Disk{{Name: onlyDisk, Image: image, Snapshot: snapshotName()}}
	if err := r.describeDisks(to); err != nil {
		return err
	}
	var settled bool
	frozen, err := r.whileFrozen(ctx, host, image, func() error {
		response, err := r.worker.Call(worker.Request{Snapshot: &to.Disks[0]})
		settled = response.Settled
		return err
	})
	if err != nil {
		return err
	}
	to.Disks[0].Unsettled = !settled && !frozen
	response, err := r.worker.Call(worker.Request{Describe: image})
	to.Consistency = api.ConsistencyCrash
	switch {
	case response.Image == nil:
		return cmp.Or(err, errNoImage)
	case frozen:
		to.Consistency = api.ConsistencyFrozen
	case host == "" && len(response.Image.Users) == 0:
		to.Consistency = api.ConsistencyStopped
	}
	_, err = r.worker.Call(worker.Request{Save: to})
	return err
}

// isImageLost reports whether one of the images is missing.
func (r *run) isImageLost(images ...string) (bool, error) {
	for _, image := range images {
		if response, err := r.worker.Call(worker.Request{Describe: image}); response.Image == nil {
			return err == nil, err
		}
	}
	return false, nil
}

// restoreImages creates or replaces images that nothing needs if the job is canceled.
func (r *run) restoreImages(b *api.DataBackup, images ...worker.Image) error {
	if err := r.addSettings(b, images); err != nil {
		return err
	}
	in := &worker.Restoration{Backup: b.ID, Images: images, Replace: true}
	_, err := r.worker.Call(worker.Request{Restore: in})
	return err
}

// replaceImages creates or replaces the images of an item of the site.
func (r *run) replaceImages(ctx context.Context, b *api.DataBackup, images ...worker.Image) error {
	return r.stageAndCommit(ctx, b, true, images...)
}

// stageAndCommit copies images in the current step, and renames them in one that cannot be canceled, because an
// interruption would leave the item with only some of its disks.
func (r *run) stageAndCommit(ctx context.Context, b *api.DataBackup, replace bool, images ...worker.Image) error {
	if err := r.addSettings(b, images); err != nil {
		return err
	}
	in := &worker.Restoration{Backup: b.ID, Images: images, Replace: replace, StageOnly: true}
	if _, err := r.worker.Call(worker.Request{Restore: in}); err != nil {
		return err
	}
	if err := r.beginCommit(ctx); err != nil {
		return err // the next sweep removes the copies
	}
	_, err := r.worker.Call(worker.Request{Commit: in})
	return err
}

// addSettings gives images the settings that a backup has for their disks. The caller chooses their identities.
func (r *run) addSettings(b *api.DataBackup, images []worker.Image) error {
	saved, err := r.savedImages(b)
	if err != nil {
		return err
	}
	for i := range images {
		settings := saved[images[i].Disk].Settings
		metadata := map[string]string{}
		maps.Copy(metadata, images[i].Metadata)
		maps.Copy(metadata, settings.Metadata)
		settings.Metadata = metadata
		settings.Identity = images[i].Identity
		images[i].Settings = settings
	}
	return nil
}

// pools returns all pools of images, and those of ceph.pools that no component uses.
func (r *run) pools() (all, own []string) {
	all = pool.Images(r.site.Host(), r.placement.Cloud)
	return all, slices.DeleteFunc(slices.Clone(all), func(name string) bool {
		return slices.Contains(pool.OfComponents(r.site.Host()), name)
	})
}

// listImages lists the volumes of service groups, and the images that operators have created.
func (r *run) listImages(context.Context) (all []*item, err error) {
	_, pools := r.pools()
	for _, pool := range pools {
		response, err := r.worker.Call(worker.Request{Images: pool})
		if err != nil {
			return nil, err
		}
		for _, name := range response.Images {
			if pool != spec.ServicePool || name != spec.CloudGroup+"-0" { // the site's backup has a dump of that
				all = append(all, r.imageItem(pool+"/"+name))
			}
		}
		for _, name := range response.Namespaces {
			all = append(all, &item{kind: spec.DataRBD, id: pool + "/" + name, unsaved: "the namespace"})
		}
	}
	return all, nil
}

func (r *run) imageItem(image string) *item {
	i := &item{kind: spec.DataRBD, id: image, name: image}
	if pool, name := path.Split(image); pool == spec.ServicePool+"/" {
		i.kind = spec.DataService
		i.id = name
		i.name = name
	}
	i.isLost = func(context.Context) (bool, error) { return r.isImageLost(image) }
	i.replace = func(ctx context.Context, b *api.DataBackup) error {
		response, err := r.worker.Call(worker.Request{Describe: image})
		switch {
		case err != nil:
			return err
		case response.Image == nil:
			return r.recreateImage(ctx, b, image)
		}
		kept := rbd.Settings{Identity: response.Image.Identity}
		return r.replaceImages(ctx, b, worker.Image{Settings: kept, Disk: onlyDisk, Name: image})
	}
	i.isOther = func(b *api.DataBackup) (bool, error) { return r.isOtherImage(b, image) }
	i.save = func(ctx context.Context) error {
		err := r.saveImage(ctx, &worker.Item{Kind: i.kind, ID: i.id, Name: i.name}, image, r.hostOfService(ctx, image))
		if err != nil {
			if deleted, _ := r.isImageLost(image); deleted {
				return nil
			}
		}
		return err
	}
	return i
}

// isOtherImage reports whether an image exists, and is not that of a backup. Backups of release 0.4 do not show that.
func (r *run) isOtherImage(b *api.DataBackup, image string) (bool, error) {
	saved, err := r.savedImages(b)
	if err != nil || saved[onlyDisk].Identity == "" {
		return false, err
	}
	response, err := r.worker.Call(worker.Request{Describe: image})
	return response.Image != nil && response.Image.Identity != saved[onlyDisk].Identity, err
}

// recreateImage creates an image with the identity of the saved one, so that the backups of that can replace its data.
func (r *run) recreateImage(ctx context.Context, b *api.DataBackup, image string) error {
	saved, err := r.savedImages(b)
	if err != nil {
		return err
	}
	original := rbd.Settings{Identity: saved[onlyDisk].Identity}
	return r.stageAndCommit(ctx, b, false, worker.Image{Settings: original, Disk: onlyDisk, Name: image})
}

// hostOfService returns the name of the host that runs the instance with a volume, or "".
func (r *run) hostOfService(ctx context.Context, image string) (host string) {
	_ = r.config.Store.View(ctx, func(tx *store.Tx) error { // without a host, the volume is not frozen
		for _, g := range store.ServiceGroups().Scan(tx) {
			for _, in := range g.Instances {
				if image == fmt.Sprintf("%s/%s-%d", spec.ServicePool, g.Name, in.Index) {
					host = in.HostName
				}
			}
		}
		return nil
	})
	return host
}

var (
	imageName   = regexp.MustCompile(`^[^/@]+/[^/@]+$`)
	serviceName = regexp.MustCompile(`^[a-z][a-z0-9-]*-\d+$`)
)

// createImage creates the image POOL/NAME, or the volume of the instance GROUP-INDEX.
func (r *run) createImage(ctx context.Context, b *api.DataBackup, name string) error {
	if serviceName.MatchString(name) {
		group := name[:strings.LastIndex(name, "-")]
		if _, ok := r.site.Services[group]; !ok {
			_ = r.note(ctx, "the site has no service group "+group+" yet") // the end of the job has the same error
		}
	}
	image, err := r.imageOf(name)
	if err != nil {
		return err
	}
	return r.recreateImage(ctx, b, image)
}

// imageOf returns POOL/NAME for the name of an item.
func (r *run) imageOf(name string) (string, error) {
	if serviceName.MatchString(name) {
		name = spec.ServicePool + "/" + name
	}
	if _, pools := r.pools(); !imageName.MatchString(name) || !slices.Contains(pools, path.Dir(name)) {
		return "", fmt.Errorf("want POOL/IMAGE with one of the pools %v, or GROUP-INDEX for a service group, not %.80q",
			pools, name)
	}
	return name, nil
}
