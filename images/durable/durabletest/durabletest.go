// Package durabletest simulates a disk that loses power, for testing code that uses package durable.
//
// A [Disk] keeps directories in memory with worst-case semantics: file content is durable once the file is synced, and
// names are durable once the directory is synced. A seed selects which unsynced changes survive a power cut: none,
// all, some names, part of a write, or a zero-filled file of the right length. [EveryCut] runs a step repeatedly, cuts
// the power at each of its operations, and passes the resulting disks to a check.
//
// Renames are atomic here, as on ext4 and XFS. FAT gives weaker guarantees, which the tests of the ESP writer model.
package durabletest

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"roost/images/durable"
)

// ErrPowerCut is returned by every operation after the power cut.
var ErrPowerCut = errors.New("power cut")

// Disk is a set of directories that lose power together. It is safe for concurrent use.
type Disk struct {
	mu          sync.Mutex
	directories map[string]*directory
	operations  int
	cut         int // first operation that fails; 0 for no power cut
	torn        bool
}

// New returns an empty disk.
func New() *Disk { return &Disk{directories: map[string]*directory{}} }

// Dir returns the named directory, creating it if necessary.
func (d *Disk) Dir(name string) (*durable.Dir, error) { return durable.On(d.Medium(name)) }

// Medium returns the named directory as a durable.Medium.
func (d *Disk) Medium(name string) durable.Medium {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.directories[name] == nil {
		d.directories[name] = &directory{disk: d, names: map[string]*content{}, synced: map[string]*content{}}
	}
	return d.directories[name]
}

// Operations returns how many operations that change or sync the disk have begun.
func (d *Disk) Operations() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.operations
}

// CutAt cuts the power when the n-th operation from now begins (1 is the next). If torn is set and that operation is a
// write, half of it still reaches the drive's cache.
func (d *Disk) CutAt(n int, torn bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.cut = d.operations + n
	d.torn = torn
}

// Tick counts an operation outside a durable.Dir (on a partition or a firmware variable) in the same sequence. It
// returns ErrPowerCut if the operation must fail.
func (d *Disk) Tick() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.tick()
}

func (d *Disk) tick() error {
	d.operations++
	if d.cut != 0 && d.operations >= d.cut {
		return ErrPowerCut
	}
	return nil
}

// Seeds with a fixed meaning for Restart. Any other seed selects the surviving changes pseudo-randomly.
const (
	OnlySynced uint64 = 0 // nothing survives that was not synced
	Everything uint64 = 1 // everything survives, synced or not
)

// Restart returns the state of the disk after power is restored. It does not modify d.
func (d *Disk) Restart(seed uint64) *Disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	pick := &survival{seed: seed, random: rand.New(rand.NewPCG(seed, 0x726f6f7374))}
	next := New()
	for _, name := range slices.Sorted(maps.Keys(d.directories)) {
		next.directories[name] = d.directories[name].restart(next, pick)
	}
	return next
}

// survival decides which unsynced changes survive.
type survival struct {
	seed   uint64
	random *rand.Rand
}

func (s *survival) keeps() bool {
	if s.seed <= Everything {
		return s.seed == Everything
	}
	return s.random.IntN(2) == 1
}

// data returns the content of c after the power cut.
func (s *survival) data(c *content) []byte {
	if bytes.Equal(c.data, c.synced) || s.seed == Everything {
		return bytes.Clone(c.data)
	}
	if s.seed == OnlySynced {
		return bytes.Clone(c.synced)
	}
	// Appending does not endanger synced data, because the drive rewrites the same bytes.
	kept := 0
	if bytes.HasPrefix(c.data, c.synced) {
		kept = len(c.synced)
	}
	n := kept + s.random.IntN(len(c.data)-kept+1)
	switch s.random.IntN(4) {
	case 0:
		return bytes.Clone(c.synced)
	case 1:
		return bytes.Clone(c.data[:n])
	case 2:
		torn := make([]byte, len(c.data)) // the length was journaled, the blocks were not written
		copy(torn, c.data[:n])
		return torn
	default:
		return bytes.Clone(c.data)
	}
}

// content is the data of a file, independent of its name.
type content struct {
	data   []byte // current content
	synced []byte // content at the last sync
}

// directory is one durable.Medium of a disk.
type directory struct {
	disk    *Disk
	names   map[string]*content
	synced  map[string]*content
	pending []func(map[string]*content) // changes of names since the last sync, in order
}

func (d *directory) change(f func(map[string]*content)) {
	f(d.names)
	d.pending = append(d.pending, f)
}

func (d *directory) restart(next *Disk, pick *survival) *directory {
	names := maps.Clone(d.synced)
	for _, f := range d.pending {
		if pick.keeps() {
			f(names)
		}
	}
	r := &directory{disk: next, names: map[string]*content{}}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		data := pick.data(names[name])
		r.names[name] = &content{data: data, synced: data}
	}
	r.synced = maps.Clone(r.names)
	return r
}

func (d *directory) Create(name string) (durable.File, error) {
	d.disk.mu.Lock()
	defer d.disk.mu.Unlock()
	if err := d.disk.tick(); err != nil {
		return nil, err
	}
	c := d.names[name]
	if c == nil {
		c = &content{}
		d.change(func(names map[string]*content) { names[name] = c })
	}
	c.data = nil
	return &file{disk: d.disk, content: c}, nil
}

func (d *directory) ReadFile(name string) ([]byte, error) {
	d.disk.mu.Lock()
	defer d.disk.mu.Unlock()
	if d.disk.cut != 0 && d.disk.operations >= d.disk.cut {
		return nil, ErrPowerCut
	}
	c := d.names[name]
	if c == nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	return bytes.Clone(c.data), nil
}

func (d *directory) Rename(from, to string, replace bool) error {
	d.disk.mu.Lock()
	defer d.disk.mu.Unlock()
	if err := d.disk.tick(); err != nil {
		return err
	}
	c := d.names[from]
	if c == nil {
		return &fs.PathError{Op: "rename", Path: from, Err: fs.ErrNotExist}
	}
	if !replace && d.names[to] != nil {
		return &fs.PathError{Op: "rename", Path: to, Err: fs.ErrExist}
	}
	d.change(func(names map[string]*content) {
		delete(names, from)
		names[to] = c
	})
	return nil
}

func (d *directory) Remove(name string) error {
	d.disk.mu.Lock()
	defer d.disk.mu.Unlock()
	if err := d.disk.tick(); err != nil {
		return err
	}
	if d.names[name] == nil {
		return &fs.PathError{Op: "remove", Path: name, Err: fs.ErrNotExist}
	}
	d.change(func(names map[string]*content) { delete(names, name) })
	return nil
}

func (d *directory) Names() ([]string, error) {
	d.disk.mu.Lock()
	defer d.disk.mu.Unlock()
	if d.disk.cut != 0 && d.disk.operations >= d.disk.cut {
		return nil, ErrPowerCut
	}
	return slices.Collect(maps.Keys(d.names)), nil
}

func (d *directory) Sync() error {
	d.disk.mu.Lock()
	defer d.disk.mu.Unlock()
	if err := d.disk.tick(); err != nil {
		return err
	}
	d.synced = maps.Clone(d.names)
	d.pending = nil
	return nil
}

type file struct {
	disk    *Disk
	content *content
}

func (f *file) Write(p []byte) (int, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	before := f.disk.operations + 1
	if err := f.disk.tick(); err != nil {
		if f.disk.torn && before == f.disk.cut {
			f.content.data = append(f.content.data, p[:len(p)/2]...)
		}
		return 0, err
	}
	f.content.data = append(f.content.data, p...)
	return len(p), nil
}

func (f *file) Sync() error {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	if err := f.disk.tick(); err != nil {
		return err
	}
	f.content.synced = bytes.Clone(f.content.data)
	return nil
}

func (f *file) Close() error { return nil }

// Cut identifies a power cut in test failure messages.
type Cut struct {
	Operation int // 1-based within the step; one past the last means just after the step
	Torn      bool
	Seed      uint64 // selects the surviving changes; see Disk.Restart
}

func (c Cut) String() string {
	return fmt.Sprintf("power cut at operation %d (torn %t, survivors by seed %d)", c.Operation, c.Torn, c.Seed)
}

// EveryCut runs step with a power cut at each of its operations, and calls check with each resulting disk. It calls
// setup on a new disk for every cut. It also cuts the power after the last operation: step must then return nil, and
// check receives done=true, meaning that the effect must be durable.
func EveryCut(t testing.TB, setup func(*Disk) error, step func(*Disk) error, check func(d *Disk, cut Cut, done bool)) {
	t.Helper()
	const seeds = 12
	for operation := 1; ; operation++ {
		for _, torn := range []bool{false, true} {
			disk := New()
			if err := setup(disk); err != nil {
				t.Fatalf("cannot set up: %v", err)
			}
			disk.CutAt(operation, torn)
			err := step(disk)
			done := err == nil
			if !done && !errors.Is(err, ErrPowerCut) {
				t.Fatalf("cut at operation %d: step failed with %v, want %v", operation, err, ErrPowerCut)
			}
			for seed := range uint64(seeds) {
				check(disk.Restart(seed), Cut{operation, torn, seed}, done)
			}
			if done && torn {
				return
			}
		}
	}
}
