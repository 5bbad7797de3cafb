//go:build linux

package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"roost/images/durable"
)

// folder is a directory outside the controller. Other sites and users may also store files there.
type folder interface {
	open(name string, flag int) (folderFile, error)
	files() ([]string, error) // names of the regular files
	rename(from, to string) error
	remove(name string) error
}

// storeIn stores a backup in a folder, and deletes the expired backups of this site there. The file gets its final
// name only after it was read back, and never replaces another file.
func (m *Manager) storeIn(to folder, at time.Time, content *io.SectionReader) error {
	names, err := to.files()
	if err != nil {
		return err
	}
	for ; slices.Contains(names, m.remoteName(at)); at = at.Add(time.Millisecond) {
		if verify(to, m.remoteName(at), content) == nil {
			return nil
		}
	}
	// One name for each controller: the next attempt overwrites what an interrupted one left.
	temporary := fmt.Sprintf(".%s-%.16s%s", m.config.Authority.Site(), m.config.Authority.Fingerprint().Hex(), partial)
	err = writeFile(to, temporary, content)
	if err == nil {
		err = verify(to, temporary, content)
	}
	if err == nil {
		err = to.rename(temporary, m.remoteName(at))
	}
	if err != nil {
		to.remove(temporary) // err has the cause
		return err
	}
	if err := m.prune(to, names, m.remoteName(at)); err != nil { // the backup itself succeeded
		m.config.Log.Warn("cannot delete old backups at the target", "error", err)
	}
	return nil
}

func writeFile(in folder, name string, content *io.SectionReader) error {
	file, err := in.open(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	if _, err = io.Copy(file, rewound(content)); err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

// verify reads a file back and compares it with content.
func verify(in folder, name string, content *io.SectionReader) error {
	file, err := in.open(name, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer file.Close()
	want := sha256.New()
	got := sha256.New()
	if _, err := io.Copy(want, rewound(content)); err != nil {
		return err
	}
	if _, err := io.Copy(got, io.LimitReader(file, content.Size()+1)); err != nil {
		return err
	}
	if !bytes.Equal(got.Sum(nil), want.Sum(nil)) {
		return errors.New("the file that was read back differs from the one that was written; check the server's disks")
	}
	return nil
}

// prune deletes expired backups. A file belongs to this site only if it has both the site's naming scheme and its
// signature: sites may share a name, and an operator may have renamed a copy to keep it.
//
// Backups with a higher revision than the one just stored are kept. They belong to another history, such as a test of
// a restore, and would otherwise displace all backups of this one.
func (m *Manager) prune(in folder, names []string, stored string) error {
	newest, err := m.inspect(in, stored)
	if err != nil {
		return err
	}
	var own []Copy
	for _, name := range append(names, stored) {
		text := strings.TrimSuffix(strings.TrimPrefix(name, m.config.Authority.Site()+"-"), suffix)
		at, err := time.Parse(stamp, text)
		if err != nil || name != m.remoteName(at) {
			continue
		}
		if b, err := m.inspect(in, name); err == nil && b.Revision <= newest.Revision {
			own = append(own, Copy{Path: name, Time: at, revision: b.Revision})
		}
	}
	var failures []error
	for _, c := range expired(own, m.config.Now(), surplus) {
		failures = append(failures, in.remove(c.Path))
	}
	return errors.Join(failures...)
}

// inspect returns the manifest of a backup that this site has signed.
func (m *Manager) inspect(in folder, name string) (*Manifest, error) {
	file, err := in.open(name, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	b, err := openFile(open, file, m.config.Authority.Root())
	if err != nil {
		return nil, err
	}
	return &b.Manifest, nil
}

// withDirectory calls use with a mounted directory. System calls on a hard NFS mount block for as long as its server is
// down, so they run in a goroutine that is abandoned when ctx ends. There is at most one for each flag busy.
func (m *Manager) withDirectory(ctx context.Context, path string, busy *atomic.Bool, use func(folder) error) error {
	if busy.Swap(true) {
		return errors.New("an earlier copy still hangs; check the server of the mounted file system")
	}
	done := make(chan error, 1)
	go func() {
		var target, local unix.Stat_t
		err := errors.Join(unix.Stat(path, &target), unix.Stat(m.config.Dir, &local))
		switch {
		case err != nil:
		case target.Dev == local.Dev:
			err = errors.New("it is on the controller's own disk; mount another file system there")
		default:
			err = use(directory(path))
		}
		busy.Store(false)
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// directory is a folder in the controller's file tree. It is not a durable.Dir, which would delete the temporary files
// of other writers.
type directory string

func (d directory) path(name string) string { return filepath.Join(string(d), name) }

func (d directory) open(name string, flag int) (folderFile, error) {
	return os.OpenFile(d.path(name), flag, 0o600)
}

func (d directory) files() (names []string, err error) {
	entries, err := os.ReadDir(string(d))
	for _, e := range entries {
		if e.Type().IsRegular() {
			names = append(names, e.Name())
		}
	}
	return names, err
}

func (d directory) rename(from, to string) error { return durable.Move(d.path(from), d.path(to)) }
func (d directory) remove(name string) error     { return os.Remove(d.path(name)) }
