package registry

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images/durable"
)

const restoreBatch = 100 // records in one transaction

// Pushed returns the pushed images by their repository. The others can be pulled again, and have no backups.
func (r *Registry) Pushed(ctx context.Context) (map[string]*Contents, error) {
	s, err := r.state(ctx)
	if err != nil {
		return nil, err
	}
	all := map[string]*Contents{}
	for _, i := range s.images {
		if i.Source == api.ImagePushed {
			c := cmp.Or(all[i.Repository], &Contents{})
			c.Images = append(c.Images, i)
			all[i.Repository] = c
		}
	}
	return all, nil
}

// Lost returns those of the images that no reachable controller has.
func (r *Registry) Lost(ctx context.Context, c *Contents) (*Contents, error) {
	files, err := r.files.list()
	c = c.notIn(files)
	if err != nil || len(c.Images) == 0 {
		return c, err
	}
	s, err := r.state(ctx)
	if err != nil {
		return nil, err
	}
	for _, others := range r.inventories(ctx, s.peers) {
		maps.Copy(files, others)
	}
	return c.notIn(files), nil
}

// Open opens a file of a layout. The last read of a damaged blob fails, and removes it.
func (r *Registry) Open(ctx context.Context, f File) (io.ReadCloser, error) {
	if f.data != nil {
		return io.NopCloser(bytes.NewReader(f.data)), nil
	}
	s, err := r.state(ctx)
	if err != nil {
		return nil, err
	}
	key := f.Digest.Hex()
	if err := r.files.fetch(ctx, key, f.Size, r.peerSources(s.peers, key)); err != nil {
		return nil, fmt.Errorf("cannot fetch it from another controller: %w", err)
	}
	return r.files.open(key)
}

// Restoration is a restore of images into a repository.
type Restoration struct {
	Repository string
	Saved      *Contents
	MoveTags   bool // a tag that another pushed image has got meanwhile returns to the saved one
	By         store.Actor
	// Fetch calls store for each of the files, which are some of those of the saved layout.
	Fetch func(files map[string]File, store func(File, io.Reader) error) error
}

// Restore adds saved images to a repository. It deletes none, and lists an image only when all its blobs are there. The
// other controllers then fetch them from this one.
func (r *Registry) Restore(ctx context.Context, in Restoration) error {
	name := Name{Repository: in.Repository}
	if q, ok := parseRoute("/v2/" + name.Path() + "/tags/list"); !ok || q.Repository != in.Repository {
		return fmt.Errorf("want a repository without a tag, such as registry.example/shop/web, not %.200q",
			in.Repository)
	}
	missing := in.Saved.blobs()
	for path, f := range missing {
		r.files.hold(f.Digest.Hex())
		if r.files.size(f.Digest.Hex()) == f.Size {
			delete(missing, path)
		}
	}
	if len(missing) > 0 {
		if err := in.Fetch(missing, r.files.receive); err != nil {
			return err // the blobs remain held, so a repetition continues
		}
	}
	for batch := range slices.Chunk(in.Saved.Images, restoreBatch) {
		_, err := r.update(ctx, change{
			name:  name,
			apply: func(own repository) error { return r.addSaved(own, in, batch) },
			audit: func(tx *store.Tx) {
				tx.Audit(in.By, "restore images", "registry/"+in.Repository, fmt.Sprint(len(batch), " from a backup"))
			},
		})
		if err != nil {
			return err
		}
	}
	for _, i := range in.Saved.Images {
		r.files.release(i.Blobs)
	}
	return nil
}

func (r *Registry) addSaved(own repository, in Restoration, batch []*image) error {
	for _, saved := range batch {
		i := own.ensure(&image{
			Repository: in.Repository, Digest: saved.Digest, Source: api.ImagePushed, LastUsed: saved.LastUsed,
			Packaged: saved.Packaged,
		})
		i.Packaged = i.Packaged && saved.Packaged
		if i.Packaged { // it must not expire before its package and the application are restored
			i.LastUsed = r.config.Now().UTC()
		}
		for _, b := range saved.Blobs {
			if r.files.size(b.Digest.Hex()) != b.Size {
				return fmt.Errorf("the backup is missing blob %s of %s; use an earlier one", b.Digest, saved.name())
			}
			i.Blobs = with(i.Blobs, b)
		}
		for _, child := range saved.Children {
			i.Children = with(i.Children, child)
		}
		for _, tag := range saved.Tags {
			hasTag := func(i *image) bool { return i.Source == api.ImagePushed && slices.Contains(i.Tags, tag) }
			if in.MoveTags || own.find(hasTag) == nil {
				own.tag(i, tag)
			}
		}
	}
	return nil
}

// receive stores a blob if it has its digest. It is no download, because a pull may be waiting for lost controllers.
func (f *files) receive(blob File, content io.Reader) error {
	if _, available, err := f.space(); err != nil || available < blob.Size {
		return cmp.Or(err, errors.New("the controller's disk is nearly full; free space, and repeat the restore"))
	}
	if err := f.makeDirs(); err != nil {
		return err
	}
	key := blob.Digest.Hex()
	temporary := key + ".restored"
	f.hold(temporary)
	path := f.path(partialDir, temporary)
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(path)
	sum := sha256.New()
	_, copyErr := io.CopyN(io.MultiWriter(file, sum), content, blob.Size)
	if err := cmp.Or(copyErr, file.Close()); err != nil {
		return err
	}
	if !matches(key, sum) {
		return errCorrupt
	}
	return durable.Move(path, f.path(blobDir, key))
}
