package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
	"time"

	"roost/appliance/backup/repository"
	"roost/images/filesystem"
)

// tree is the directory that receives a tree. Damage to one file leaves the others usable.
type tree struct {
	root   *os.Root
	buffer []byte
	failed int
	first  error
}

// writeTree writes the tree of a backup. It gets its name once it is complete.
func writeTree(ctx context.Context, r *repository.Repository, b *repository.Backup, dir *os.Root) error {
	const partial = repository.TreeDirectory + ".partial"
	if err := dir.Mkdir(partial, 0o700); err != nil {
		return err
	}
	root, err := dir.OpenRoot(partial)
	if err != nil {
		return err
	}
	defer root.Close()
	t := &tree{root: root, buffer: make([]byte, repository.ChunkSize)}
	if strings.HasPrefix(b.Item, "bucket/") {
		err = r.ReadTree(ctx, b, func(e *repository.Entry, content io.Reader) error {
			return t.note(e.Path, t.writeObject(e, content))
		})
	} else {
		err = r.Extract(ctx, b, t.destination())
	}
	if t.failed > 0 {
		err = errors.Join(err, fmt.Errorf("%d files in %s are incomplete, such as %w", t.failed, partial, t.first))
	}
	if err != nil {
		return err
	}
	if err := cmp.Or(t.sync(), root.Close()); err != nil { // Windows may not rename an open directory
		return err
	}
	return dir.Rename(partial, repository.TreeDirectory)
}

// note records the failure of a file. It returns the error if further files would fail, too.
func (t *tree) note(name repository.Bytes, err error) error {
	if err == nil || errors.Is(err, filesystem.ErrFull) {
		return err
	}
	t.failed++
	t.first = cmp.Or(t.first, fmt.Errorf("%.200q: %w", name, err))
	return nil
}

// writeObject writes an object to a file with a name like its key.
func (t *tree) writeObject(e *repository.Entry, content io.Reader) error {
	name := "."
	parts := strings.Split(string(e.Path), "/")
	for _, part := range parts[:len(parts)-1] {
		name = path.Join(name, objectName(part))
		if info, err := t.root.Lstat(name); err == nil && !info.IsDir() { // the bucket has both "a" and "a/b"
			name += "~"
		}
		if err := t.root.Mkdir(name, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	last := parts[len(parts)-1]
	if last == "" && e.Size == 0 {
		return nil
	}
	name = path.Join(name, objectName(last))
	if err := t.writeFile(name, e.Size, content); err != nil {
		return err
	}
	return t.root.Chtimes(name, time.Time{}, time.Unix(e.ModTime[0], e.ModTime[1]))
}

func (t *tree) writeFile(name string, size int64, content io.Reader) error {
	file, err := t.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	filesystem.AllowHoles(file)
	if err = repository.CopySparse(file, content, t.buffer); err == nil {
		err = file.Truncate(size)
	}
	return cmp.Or(err, closeFile(file))
}
