// Package snapshottest simulates a state file system that loses power, for testing package snapshot and its users.
//
// A [Tree] represents the content of each directory as one string. Its operations are counted by a durabletest.Disk. A
// power cut preserves a prefix of the operations since the last Sync, and an interrupted copy or removal leaves a torn
// directory.
package snapshottest

import (
	"errors"
	"io/fs"
	"maps"
	"math/rand/v2"
	"strings"

	"roost/images/durable/durabletest"
)

// Torn is the content of a directory that was being copied or removed during a power cut.
const Torn = "torn"

// Tree is a snapshot.Tree in memory.
type Tree struct {
	Disk      *durabletest.Disk // counts the operations
	Dirs      map[string]string // content by directory
	Available int64             // bytes free

	synced  map[string]string
	pending []map[string]string // state after each operation since the last Sync
}

// New returns a tree on disk with the given directories.
func New(disk *durabletest.Disk, dirs map[string]string) *Tree {
	return &Tree{Disk: disk, Dirs: maps.Clone(dirs), synced: maps.Clone(dirs), Available: 1 << 40}
}

// Restart returns the state of the tree after power is restored. seed has the same meaning as in durabletest.
func (t *Tree) Restart(disk *durabletest.Disk, seed uint64) *Tree {
	n := rand.New(rand.NewPCG(seed, 0x6b657074)).IntN(len(t.pending) + 1)
	switch seed {
	case durabletest.OnlySynced:
		n = 0
	case durabletest.Everything:
		n = len(t.pending)
	}
	survived := t.synced
	if n > 0 {
		survived = t.pending[n-1]
	}
	next := New(disk, survived)
	next.Available = t.Available
	return next
}

// change performs one operation, unless the power is cut first.
func (t *Tree) change(f func()) error {
	if err := t.Disk.Tick(); err != nil {
		return err
	}
	f()
	t.pending = append(t.pending, maps.Clone(t.Dirs))
	return nil
}

// Write sets the content of a directory, as a running component would.
func (t *Tree) Write(dir, text string) error { return t.change(func() { t.Dirs[dir] = text }) }

// Size returns the size of a directory, including its subdirectories.
func (t *Tree) Size(dir string) (n int64, found bool, err error) {
	for name, text := range t.Dirs {
		if name == dir || strings.HasPrefix(name, dir+"/") {
			n += int64(len(text))
			found = true
		}
	}
	return n, found, nil
}

// Free returns Available.
func (t *Tree) Free(string) (int64, error) { return t.Available, nil }

// Copy takes two operations, and the destination is torn between them.
func (t *Tree) Copy(from, to string) error {
	if _, exists := t.Dirs[to]; exists {
		return fs.ErrExist
	}
	return errors.Join(t.change(func() { t.Dirs[to] = Torn }), t.change(func() { t.Dirs[to] = t.Dirs[from] }))
}

// Rename is one operation.
func (t *Tree) Rename(from, to string) error {
	if _, exists := t.Dirs[to]; exists {
		return fs.ErrExist
	}
	return t.change(func() {
		t.Dirs[to] = t.Dirs[from]
		delete(t.Dirs, from)
	})
}

// Remove takes two operations, and the directory is torn between them.
func (t *Tree) Remove(dir string) error {
	inside := func(f func(name string)) func() {
		return func() {
			for name := range maps.Clone(t.Dirs) {
				if name == dir || strings.HasPrefix(name, dir+"/") {
					f(name)
				}
			}
		}
	}
	if _, found, _ := t.Size(dir); !found {
		return nil
	}
	return errors.Join(t.change(inside(func(name string) { t.Dirs[name] = Torn })),
		t.change(inside(func(name string) { delete(t.Dirs, name) })))
}

// Sync makes all earlier operations durable.
func (t *Tree) Sync() error {
	if err := t.Disk.Tick(); err != nil {
		return err
	}
	t.synced = maps.Clone(t.Dirs)
	t.pending = nil
	return nil
}
