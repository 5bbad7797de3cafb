// Package export reads backups of data directly from their target, without the site.
package export

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"roost/appliance/api"
	"roost/appliance/backup/repository"
	"roost/appliance/backup/worker/serve"
	"roost/images/filesystem"
)

// Reader reads repositories, and never changes them.
type Reader struct{}

// Password returns the password of a repository, which is sealed for the site's root key.
func (Reader) Password(ctx context.Context, from *api.DataRepository, root *ecdsa.PrivateKey) (string, error) {
	return repository.Unlock(ctx, &from.Target, from.AsOf, root)
}

// Signature returns the signature of a repository's password, or nil if it has none.
func (Reader) Signature(ctx context.Context, from *api.DataRepository) ([]byte, error) {
	return repository.ReadSignature(ctx, &from.Target, from.AsOf)
}

func open(ctx context.Context, from *api.DataRepository) (*repository.Repository, error) {
	config := repository.Config{Target: &from.Target, Password: from.Password, AsOf: from.AsOf, ReadOnly: true}
	return repository.Open(ctx, config)
}

// List returns the backups at a target.
func (Reader) List(ctx context.Context, from *api.DataRepository) (*api.DataBackups, error) {
	r, err := open(ctx, from)
	if err != nil {
		return nil, err
	}
	defer r.Close(ctx)
	all, err := r.List(ctx, "")
	out := serve.Describe(all)
	if errors.Is(err, repository.ErrIncomplete) {
		out.Incomplete = err.Error()
		return out, nil
	}
	return out, err
}

// Export writes the backup that ref selects to a new directory. It reports to notes what this system omits.
func (Reader) Export(ctx context.Context, from *api.DataRepository, ref, dir string, notes io.Writer) error {
	r, err := open(ctx, from)
	if err != nil {
		return err
	}
	defer r.Close(ctx)
	all, err := r.List(ctx, "")
	if errors.Is(err, repository.ErrIncomplete) {
		fmt.Fprintln(notes, "Warning:", err)
	} else if err != nil {
		return err
	}
	found, err := serve.Describe(all).Find(ref)
	if err != nil {
		return err
	}
	if err := filesystem.Mkdir(dir, 0o700); errors.Is(err, os.ErrExist) {
		return fmt.Errorf("cannot export to %s: it exists; name a new directory, or move it away", dir)
	} else if err != nil {
		return fmt.Errorf("cannot export: %w", err)
	}
	b := all[slices.IndexFunc(all, func(b *repository.Backup) bool { return b.ID == found.ID })]
	if b.Tree != nil && treeNote != "" {
		fmt.Fprintln(notes, treeNote)
	}
	if err := writeFiles(ctx, r, b, dir); err != nil {
		return fmt.Errorf("cannot export to %s: %w", dir, err)
	}
	return nil
}

// writeFiles writes the tree, files and disks of a backup. Each gets its name once it is complete.
func writeFiles(ctx context.Context, r *repository.Repository, b *repository.Backup, path string) error {
	dir, err := os.OpenRoot(path) // the names come from the target
	if err != nil {
		return err
	}
	defer dir.Close()
	write := func(name string, fill func(*os.File) error) error {
		file, err := dir.Create(name + ".partial")
		if err != nil {
			return err
		}
		if err := cmp.Or(fill(file), file.Sync(), file.Close()); err != nil {
			return err
		}
		return dir.Rename(name+".partial", name)
	}
	names := b.Files
	if b.Tree != nil {
		names = append(slices.Clone(names), repository.IndexFile)
		err = writeTree(ctx, r, b, dir)
	}
	for _, name := range names {
		err = errors.Join(err, write(name, func(file *os.File) error {
			content, err := r.OpenFile(ctx, b, name)
			if err != nil {
				return err
			}
			defer content.Close()
			_, err = io.Copy(file, content)
			return err
		}))
	}
	for _, d := range b.Disks { // damage to one leaves the others usable
		err = errors.Join(err, write(d.Name+".raw", func(file *os.File) error {
			filesystem.AllowHoles(file)
			return cmp.Or(file.Truncate(d.Size), r.ReadDisk(ctx, b, d.Name, file))
		}))
	}
	return err
}
