package data

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/component/kubernetes"
	"roost/appliance/spec"
)

const claimFile = "kubernetes.json" // frozen: backups contain it

// Cluster is Kubernetes; [kubernetes.Claims] implements it.
type Cluster interface {
	List(context.Context) ([]kubernetes.Claim, error)
	CheckFree(context.Context, *kubernetes.Claim) error
	Create(context.Context, *kubernetes.Claim) error
}

// claimStorage is the storage of one kind of persistent volume.
type claimStorage struct {
	save   func(ctx context.Context, c *kubernetes.Claim, to *worker.Item) error
	isLost func(context.Context, *kubernetes.Claim) (bool, error)
	// restore creates or replaces the volume, and remove removes one that no claim has got.
	restore func(context.Context, *kubernetes.Claim, *api.DataBackup) error
	remove  func(context.Context, *kubernetes.Claim) error
}

// storageOf returns nil if the volume of a claim can have no backup.
func (r *run) storageOf(c *kubernetes.Claim) *claimStorage {
	if c.Storage == kubernetes.InRBD {
		return r.rbdStorage()
	}
	if c.Storage == kubernetes.InCephFS {
		return r.subvolumeStorage()
	}
	if c.Storage == kubernetes.OnHost {
		return r.localStorage()
	}
	return nil
}

func (r *run) rbdStorage() *claimStorage {
	return &claimStorage{
		save: func(ctx context.Context, c *kubernetes.Claim, to *worker.Item) error {
			return r.saveImage(ctx, to, c.Handle, c.Host)
		},
		isLost: func(_ context.Context, c *kubernetes.Claim) (bool, error) { return r.isImageLost(c.Handle) },
		restore: func(ctx context.Context, c *kubernetes.Claim, b *api.DataBackup) error {
			if err := r.checkSize(c, b); err != nil {
				return err
			}
			if c.ReadOnly && c.Host != "" && !r.job.Restore.All { // Ceph does not list the clients that only read
				return fmt.Errorf("it is in use on %s; stop its pods first", c.Host)
			}
			image := worker.Image{Disk: onlyDisk, Name: c.Handle, MinSize: c.Size}
			if b.Size < c.Size {
				image.Metadata = map[string]string{cloneMark: "new"}
			}
			return r.replaceImages(ctx, b, image)
		},
		remove: func(_ context.Context, c *kubernetes.Claim) error {
			_, err := r.worker.Call(worker.Request{Remove: c.Handle})
			return err
		},
	}
}

// checkSize refuses a backup that is larger than its claim. A lost volume is exempt, because it cannot be enlarged.
func (r *run) checkSize(c *kubernetes.Claim, b *api.DataBackup) error {
	if b.Size > c.Size && !r.job.Restore.All {
		return fmt.Errorf("the backup has %d MiB; enlarge the claim to that first", b.Size>>20)
	}
	return nil
}

func (r *run) listClaims(ctx context.Context) (all []*item, err error) {
	if r.site.Kubernetes == nil {
		return nil, nil
	}
	claims, err := r.config.Cluster.List(ctx)
	for _, c := range claims {
		all = append(all, r.claimItem(&c))
	}
	return all, err
}

func (r *run) claimItem(c *kubernetes.Claim) *item {
	i := &item{kind: spec.DataClaim, id: c.Volume, name: c.String()}
	storage := r.storageOf(c)
	if storage == nil {
		i.unsaved = "the volume"
		return i
	}
	switch {
	case c.Storage == kubernetes.OnHost:
		i.untracked = "it is a local volume, which is read in full"
	case c.Storage == kubernetes.InCephFS:
		i.untracked = "it is in CephFS, where each backup examines all files"
	case c.Format == "Block" && c.Host != "":
		i.untracked = "it is a raw block volume in use, which is read in full"
	}
	if c.Storage == kubernetes.InRBD {
		i.usedOn = c.Host
	}
	i.isLost = func(ctx context.Context) (bool, error) { return storage.isLost(ctx, c) }
	i.replace = func(ctx context.Context, b *api.DataBackup) error {
		saved, err := r.savedClaim(b)
		if err == nil && (saved.Storage != c.Storage || saved.Format != c.Format) {
			err = errors.New("its volume is of another kind than that of the backup; restore under another name")
		}
		if err != nil {
			return err
		}
		return storage.restore(ctx, c, b)
	}
	i.save = func(ctx context.Context) error {
		to := &worker.Item{Kind: i.kind, ID: i.id, Name: i.name, Files: map[string][]byte{claimFile: c.Definition}}
		err := storage.save(ctx, c, to)
		if err != nil {
			now, failure := r.config.Cluster.List(ctx)
			same := func(other kubernetes.Claim) bool { return other.Volume == c.Volume }
			if failure == nil && !slices.ContainsFunc(now, same) {
				return nil
			}
		}
		return err
	}
	return i
}

func (r *run) savedClaim(b *api.DataBackup) (*kubernetes.Claim, error) {
	definition, err := r.readFile(b, claimFile)
	if err != nil {
		return nil, err
	}
	return kubernetes.ParseClaim(definition)
}

// createClaim creates the claim [NAMESPACE/]NAME, and first its volume.
func (r *run) createClaim(ctx context.Context, b *api.DataBackup, name string) error {
	if r.site.Kubernetes == nil {
		return errors.New("the site has no Kubernetes; use roost backup export")
	}
	c, err := r.savedClaim(b)
	if err != nil {
		return err
	}
	namespace, name, ok := strings.Cut(name, "/")
	if !ok {
		name = namespace
		namespace = c.Namespace
	}
	c.Rename(namespace, name, "pvc-restored-"+r.job.ID)
	c.Size = max(c.Size, b.Size)
	storage := r.storageOf(c)
	if storage == nil {
		return errors.New("this release cannot restore its kind of volume")
	}
	if err := r.config.Cluster.CheckFree(ctx, c); err != nil {
		return err
	}
	missing, err := storage.isLost(ctx, c) // otherwise the job has run before
	if missing {
		err = storage.restore(ctx, c, b)
	}
	if err != nil {
		return err
	}
	if err = r.config.Cluster.Create(ctx, c); errors.Is(err, kubernetes.ErrRefused) {
		return errors.Join(err, storage.remove(ctx, c))
	}
	return err
}
