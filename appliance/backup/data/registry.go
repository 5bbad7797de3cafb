package data

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/component/registry"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// contentsFile lists the images of a repository. The tree beside it is an OCI image layout. frozen: backups contain it
const contentsFile = "registry.json"

// listRepositories returns an item for each repository of the site's registry that has pushed images.
func (r *run) listRepositories(ctx context.Context) (all []*item, err error) {
	if r.config.Registry == nil {
		return nil, nil
	}
	pushed, err := r.config.Registry.Pushed(ctx)
	for _, name := range slices.Sorted(maps.Keys(pushed)) {
		i := &item{kind: spec.DataRegistry, id: name, name: name}
		i.save = func(ctx context.Context) error { return r.saveRepository(ctx, i) }
		i.replace = func(ctx context.Context, b *api.DataBackup) error { return r.restoreRepository(ctx, b, name) }
		i.restoreLost = func(ctx context.Context) error { return r.restoreLostRepository(ctx, i) }
		all = append(all, i)
	}
	return all, err
}

// pushedImages returns the current images of a repository, and those of them that no controller has.
func (r *run) pushedImages(ctx context.Context, repository string) (all, lost *registry.Contents, err error) {
	pushed, err := r.config.Registry.Pushed(ctx)
	if err != nil {
		return nil, nil, err
	}
	all = cmp.Or(pushed[repository], &registry.Contents{})
	lost, err = r.config.Registry.Lost(ctx, all)
	return all, lost, err
}

func (r *run) savedContents(b *api.DataBackup) (*registry.Contents, error) {
	text, err := r.readFile(b, contentsFile)
	if err != nil {
		return nil, err
	}
	return registry.ParseContents(text)
}

// saveRepository saves the images of a repository. One that the site has lost is taken from the last backup. If that
// does not have it, the others are saved before the item fails.
func (r *run) saveRepository(ctx context.Context, i *item) error {
	all, lost, err := r.pushedImages(ctx, i.id)
	if err != nil {
		return err
	}
	if last := r.newestOf(i); last != nil && len(lost.Images) > 0 {
		saved, err := r.savedContents(last)
		if err != nil {
			return err
		}
		lost = lost.Without(saved)
	}
	if rest := all.Without(lost); len(rest.Images) > 0 {
		if err := r.saveContents(ctx, i, rest); err != nil {
			return err
		}
	}
	if names := lost.Names(); len(names) > 0 {
		return fmt.Errorf("no controller has %s; import it again, or run roost registry delete", names[0])
	}
	return nil
}

func (r *run) saveContents(ctx context.Context, i *item, c *registry.Contents) error {
	list, _ := json.Marshal(c) // these types always encode
	layout := c.Layout()
	request := worker.Directory{Files: filesOf(layout), Item: &worker.Item{
		Kind: i.kind, ID: i.id, Name: i.name, Consistency: api.ConsistencyStopped,
		Files: map[string][]byte{contentsFile: list},
	}}
	return r.callDirectory(request, func(path string, to io.Writer, _ io.Reader) error {
		content, err := r.config.Registry.Open(ctx, layout[path])
		if err != nil {
			return err
		}
		defer content.Close()
		_, err = io.Copy(to, content)
		return err
	})
}

func filesOf(layout map[string]registry.File) map[string]worker.File {
	files := map[string]worker.File{}
	for path, f := range layout {
		files[path] = worker.File{Size: f.Size, Version: string(f.Digest)}
	}
	return files
}

// restoreRepository adds the images of a backup to a repository. Only a replacement takes a tag from another image.
func (r *run) restoreRepository(ctx context.Context, b *api.DataBackup, name string) error {
	saved, err := r.savedContents(b)
	if err != nil {
		return err
	}
	return r.restoreContents(ctx, b, name, saved)
}

// repairRepository restores the lost images that a backup has. A site that has kept its data gets no others, and no
// former tags, because somebody has deleted those.
func (r *run) repairRepository(ctx context.Context, b *api.DataBackup, name string, lost *registry.Contents) error {
	saved, err := r.savedContents(b)
	if err != nil {
		return err
	}
	if !r.restoresAbsent(ctx) {
		neverSaved := lost.Without(saved)
		saved = lost.Without(neverSaved)
	}
	return r.restoreContents(ctx, b, name, saved)
}

func (r *run) restoreContents(ctx context.Context, b *api.DataBackup, name string, saved *registry.Contents) error {
	if err := r.markUnfinished(ctx, leftPartial); err != nil {
		return err
	}
	return r.config.Registry.Restore(ctx, registry.Restoration{
		Repository: name, Saved: saved, MoveTags: r.job.Restore.Replace, By: store.Actor{Name: r.job.By},
		Fetch: func(files map[string]registry.File, store func(registry.File, io.Reader) error) error {
			request := worker.Directory{Files: filesOf(files), Backup: b.ID}
			return r.callDirectory(request, func(path string, _ io.Writer, from io.Reader) error {
				return store(files[path], from)
			})
		},
	})
}

// createRepository restores images under the name of a repository that has no others.
func (r *run) createRepository(ctx context.Context, b *api.DataBackup, name string) error {
	if r.config.Registry == nil {
		return errors.New("the site has no registry; use roost backup export")
	}
	saved, err := r.savedContents(b)
	if err != nil {
		return err
	}
	all, _, err := r.pushedImages(ctx, name)
	if err != nil {
		return err
	}
	if others := all.Without(saved).Names(); len(others) > 0 {
		return fmt.Errorf("the registry has %s already; choose another name, or add --replace", others[0])
	}
	return r.restoreRepository(ctx, b, name)
}

// restoreLostRepository restores a repository that has lost images, and reports those that are newer than its backup.
func (r *run) restoreLostRepository(ctx context.Context, i *item) error {
	_, lost, err := r.pushedImages(ctx, i.id)
	if err != nil {
		return r.attempt(ctx, "checking", i.String(), func() error { return err })
	}
	if b := r.newestOf(i); b != nil && len(lost.Images) > 0 {
		var remaining registry.Contents // a failure of the item is reported by itself
		err = r.attempt(ctx, "restoring", i.String(), func() error {
			if err := r.repairRepository(ctx, b, i.id, lost); err != nil {
				return err
			}
			still, err := r.config.Registry.Lost(ctx, lost)
			if err == nil {
				remaining = *still
			}
			return err
		})
		lost = &remaining
	}
	for _, name := range lost.Names() {
		if err == nil {
			err = r.reportMissing(ctx, spec.DataRegistry+"/"+name, "no backup has it; run roost registry import")
		}
	}
	return err
}
