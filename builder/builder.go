// Package builder builds a release from a recipe.
//
// [Builder.Build] (build.go) shows the entire pipeline: recipe, lock, programs, packages, tree, artifacts, signed
// release, depot. Every stage is a function of values in its own package and is skipped if its output is cached, so a
// build without changes is almost instant. Nothing from the build host goes into a release, and the host is not
// modified.
package builder

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/builder/archive"
	"roost/builder/container"
	"roost/builder/deb"
	"roost/builder/distribution"
	"roost/builder/lock"
	"roost/builder/program"
	"roost/builder/recipe"
	"roost/images/userfile"
)

// Builder builds releases from a cache, a mirror and the files that ship with roost. Cache, Mirror and Shipped are
// required.
type Builder struct {
	Cache        *archive.Cache
	Mirror       func(distribution.Distribution) (archive.Mirror, error)
	ImageMirrors container.Mirrors // mirrors of the registries in recipes
	Shipped      fs.FS             // recipe parts, archive keyring and ID table
	// Module is the directory of Roost's own sources. Empty means the checkout that contains the current directory or
	// the recipe.
	Module   string
	Embedded *program.Embedded // Roost's own programs, used without a checkout; may be nil
	// Packaged holds the precompiled programs that were installed with roost. It may be nil.
	Packaged *program.Packaged
	Expired  bool         // accept expired package indexes
	Offline  bool         // use only the cache
	Log      *slog.Logger // may be nil; warnings are also sent as events
	Watch    func(Event)  // receives progress, from one goroutine at a time; may be nil

	watchMu sync.Mutex
	logOnce sync.Once
	logger  *slog.Logger // see log
}

// Event reports build progress for display.
type Event struct {
	Stage        string        // "index", "fetch", "compile", "assemble", "pack" or "publish"; stages may overlap
	Begin        bool          // the stage starts, and Text is its subject
	Done         bool          // the stage ended
	Took         time.Duration // set if Done
	Bytes, Total int64         // progress of a running transfer
	Text         string        // otherwise, the progress of the stage
	Warning      bool          // Text is a warning for the user; Stage is empty
}

func (w *Builder) watch(e Event) {
	if w.Watch != nil {
		w.watchMu.Lock()
		defer w.watchMu.Unlock()
		w.Watch(e)
	}
}

// stage runs one stage and reports its start and end.
func (w *Builder) stage(name, text string, run func() error) error {
	begin := time.Now()
	w.watch(Event{Stage: name, Text: text, Begin: true})
	if err := run(); err != nil {
		return err
	}
	w.watch(Event{Stage: name, Text: text, Done: true, Took: time.Since(begin)})
	return nil
}

// source returns the source of a recipe's packages. An offline build needs no mirror.
func (w *Builder) source(stage string, r *recipe.Recipe) (*archive.Source, error) {
	mirror, err := w.Mirror(r.Distribution())
	if err != nil && !w.Offline {
		return nil, err
	}
	return &archive.Source{
		Cache:   w.Cache,
		Mirror:  mirror,
		Offline: w.Offline,
		Log:     w.log(),
		Progress: func(p archive.Progress) {
			w.watch(Event{Stage: stage, Text: p.Name, Bytes: p.Bytes, Total: p.BytesTotal})
		},
	}, nil
}

// Load reads a recipe.
func (w *Builder) Load(name string) (*recipe.Recipe, error) {
	r, err := recipe.Loader{Shipped: w.Shipped}.Load(name)
	if err != nil {
		return nil, err
	}
	for _, warning := range r.Warnings() {
		w.log().Warn(warning.Error())
	}
	return r, nil
}

// LockPath returns the path of a recipe's lock: the recipe's path with the extension .lock.
func LockPath(recipe string) string {
	return strings.TrimSuffix(recipe, filepath.Ext(recipe)) + ".lock"
}

// ReadLock reads the lock of a recipe and checks that it is not stale.
func (w *Builder) ReadLock(r *recipe.Recipe) (*lock.Lock, error) {
	path := LockPath(r.Source())
	data, err := w.readFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot build %s: it has no lock yet: run \"roost lock %s\"", r.Source(), r.Source())
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read lock: %w", err)
	}
	l, err := lock.Decode(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	l = lock.Follow(r, l)
	if err := lock.Stale(r, l); err != nil {
		return nil, fmt.Errorf("cannot build %s: %w", r.Source(), err)
	}
	return l, nil
}

// LoadLocked reads a recipe and its lock. If the lock predates optional includes, it omits them and warns.
func (w *Builder) LoadLocked(name string) (*recipe.Recipe, *lock.Lock, error) {
	r, err := w.Load(name)
	if err != nil {
		return nil, nil, err
	}
	l, stale := w.ReadLock(r)
	if stale == nil {
		return r, l, nil
	}
	for _, omitted := range omissions(r.OptionalIncludes()) {
		skip := func(file string) bool { return slices.Contains(omitted, file) }
		former, err := recipe.Loader{Shipped: w.Shipped, SkipOptional: skip}.Load(name)
		if err == nil {
			l, err = w.ReadLock(former)
		}
		if err == nil {
			w.log().Warn("the image omits files that are newer than its lock: run \"roost lock "+r.Source()+
				"\" to add them", "files", strings.Join(omitted, " "))
			return former, l, nil
		}
	}
	return nil, nil, stale
}

// omissions returns the sets of optional includes that a lock may predate: each subset of a few, or else all of them.
func omissions(files []string) (sets [][]string) {
	const few = 6
	files = slices.Compact(slices.Sorted(slices.Values(files)))
	if len(files) > few {
		return [][]string{files}
	}
	for _, file := range files {
		for _, set := range sets {
			sets = append(sets, append(slices.Clip(set), file))
		}
		sets = append(sets, []string{file})
	}
	return sets
}

// maxLock is the size limit of a lock in bytes. One with all of Debian's packages would fit.
const maxLock = 64 << 20

// readFile reads a local lock, or a shipped file.
func (w *Builder) readFile(path string) ([]byte, error) {
	if name, shipped := strings.CutPrefix(path, recipe.Shipped); shipped {
		return fs.ReadFile(w.Shipped, name)
	}
	return userfile.ReadAtMost(path, maxLock)
}

// Resolve resolves the recipe against the current state of the archive. If keep is not nil, its packages keep their
// versions where possible.
func (w *Builder) Resolve(ctx context.Context, r *recipe.Recipe, keep *lock.Lock) (*lock.Lock, error) {
	var index *lock.Index
	err := w.stage("index", "package indexes", func() (err error) { index, err = w.index(ctx, r, keep); return err })
	if err != nil {
		return nil, err
	}
	return lock.Resolve(ctx, r, index, keep)
}

// index fetches the verified package indexes of the recipe's suites and archives.
func (w *Builder) index(ctx context.Context, r *recipe.Recipe, keep *lock.Lock) (*lock.Index, error) {
	request, err := w.request(r)
	if err != nil {
		return nil, err
	}
	source, err := w.source("index", r)
	if err != nil {
		return nil, err
	}
	if err := addVendors(r, &request, source); err != nil {
		return nil, err
	}
	snapshot, err := source.Snapshot(ctx, request)
	if err != nil {
		return nil, err
	}
	index := indexOf(snapshot)
	index.Standalone, err = w.standalone(ctx, r, keep)
	if err != nil {
		return nil, err
	}
	return index, nil
}

func indexOf(snapshot *archive.Snapshot) *lock.Index {
	index := &lock.Index{Priorities: map[string]int{}}
	for _, s := range snapshot.Suites {
		index.Priorities[s.Name] = s.Release.Priority()
		index.Suites = append(index.Suites, lock.IndexSuite{Name: s.Name, Date: s.Release.Date, InRelease: s.InRelease,
			Packages: s.Packages})
	}
	return index
}

// request returns the request for the indexes of the recipe's suites.
func (w *Builder) request(r *recipe.Recipe) (archive.Request, error) {
	keyring, err := w.keyring(r.Distribution())
	if err != nil {
		return archive.Request{}, err
	}
	request := archive.Request{
		Components:   map[string][]string{},
		Vendors:      map[string]archive.Vendor{},
		Architecture: r.Architecture,
		Keyring:      keyring,
		Expired:      w.Expired,
	}
	for _, s := range r.Base.Suites {
		request.Suites = append(request.Suites, s.Name)
		request.Components[s.Name] = s.Components
	}
	return request, nil
}

// keyring reads the shipped archive keys of a distribution.
func (w *Builder) keyring(d distribution.Distribution) (*deb.Keyring, error) {
	names, err := fs.Glob(w.Shipped, "keys/"+d.Name+"-*")
	if err != nil || len(names) == 0 {
		return nil, fmt.Errorf("cannot find the archive keyring among the shipped recipes: %v", err)
	}
	var all []io.Reader
	for _, name := range names {
		data, err := fs.ReadFile(w.Shipped, name)
		if err != nil {
			return nil, fmt.Errorf("cannot read the archive keyring: %w", err)
		}
		all = append(all, bytes.NewReader(data))
	}
	return deb.ReadKeyring(all...)
}

// Fetch downloads every package of a recipe's lock into the cache, except local .deb files.
func (w *Builder) Fetch(ctx context.Context, r *recipe.Recipe, l *lock.Lock) error {
	source, err := w.source("fetch", r)
	if err != nil {
		return err
	}
	if err := source.Mirror.AddVendors(vendorsOf(l)); err != nil {
		return err
	}
	var items []archive.Item
	for _, p := range l.All() {
		if p.Deb != "" && !recipe.IsURL(p.Deb) {
			continue
		}
		items = append(items, archive.Item{Suite: p.Suite, Path: p.File, URL: p.Deb, Size: p.Size, SHA256: p.SHA256})
	}
	if p := l.Emulator; p != nil && l.Architecture != runtime.GOARCH {
		items = append(items, archive.Item{Suite: p.Suite, Path: p.File, Size: p.Size, SHA256: p.SHA256})
	}
	return w.stage("fetch", fmt.Sprintf("%d packages", len(items)), func() error { return source.Fetch(ctx, items) })
}

// Lock resolves the recipe, writes its lock next to it, and returns the changes. Without update, packages keep their
// locked versions where possible. An unchanged lock is not rewritten. The lock of a shipped recipe is read-only: its
// changes are returned with an error that names the next command.
func (w *Builder) Lock(ctx context.Context, name string, update bool) ([]lock.Change, error) {
	r, err := w.Load(name)
	if err != nil {
		return nil, err
	}
	path := LockPath(r.Source())
	old, err := w.oldLock(path)
	if err != nil {
		return nil, err
	}
	keep := old
	if update {
		keep = nil
	}
	next, err := w.Resolve(ctx, r, keep)
	if err != nil {
		return nil, err
	}
	if err := w.pin(ctx, r, next, keep); err != nil {
		return nil, err
	}
	if err := w.pinFirmware(ctx, r, next, keep, old != nil && len(old.Firmware) > 0); err != nil {
		return nil, err
	}
	next.Emulator, err = w.pinEmulator(ctx, r, keep)
	if err != nil {
		return nil, err
	}
	if old != nil {
		next.Accounts = old.Accounts // including those of removed packages, whose files may remain on disks
	}
	changes := lock.Diff(old, next)
	if old != nil && len(changes) == 0 && old.Wants == next.Wants {
		// the same packages produce the same image, whatever the current state of the archive
		next.Suites = old.Suites
		next.Epoch = old.Epoch
		if bytes.Equal(next.Encode(), old.Encode()) {
			return nil, nil
		}
	}
	if in, shipped := strings.CutPrefix(path, recipe.Shipped); shipped {
		own := strings.TrimSuffix(in, ".lock")
		return changes, fmt.Errorf(
			"cannot write the lock of the shipped recipe %s: copy it with \"roost recipe copy %s\", "+
				"then run \"roost lock %s.yaml\"",
			own,
			own,
			own,
		)
	}
	text := next.Encode()
	err = writeFile(path, func(f *os.File) error {
		_, err := f.Write(text)
		return errors.Join(err, f.Truncate(int64(len(text)))) // a killed run may have left more
	})
	return changes, err
}

// pin adds the program and container pins to next. It reuses the pins in keep whose requirements are unchanged.
func (w *Builder) pin(ctx context.Context, r *recipe.Recipe, next, keep *lock.Lock) (err error) {
	compiler, err := w.compiler("index")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, compiler.Toolchains.Close()) }()
	next.Programs = []lock.Program{}
	for _, p := range r.Programs {
		if _, pinned := p.Locked(); !pinned {
			continue
		}
		if keep != nil {
			if old, ok := keep.Program(p.Name); ok && old.Wants == p.RequirementsDigest() {
				next.Programs = append(next.Programs, old)
				continue
			}
		}
		err := w.stage("index", "Go modules of "+p.Name, func() error {
			pin, err := compiler.Pin(ctx, p)
			next.Programs = append(next.Programs, pin)
			return err
		})
		if err != nil {
			return err
		}
	}
	next.Containers = nil
	for _, c := range r.Containers {
		if c.From == "" {
			continue
		}
		if keep != nil && keep.Wants == next.Wants {
			if old, ok := keep.Container(c.Name); ok {
				next.Containers = append(next.Containers, old)
				continue
			}
		}
		pin, err := w.puller(r).Pin(ctx, c)
		if err != nil {
			return err
		}
		next.Containers = append(next.Containers, pin)
	}
	slices.SortFunc(next.Containers, func(a, b lock.Container) int { return strings.Compare(a.Name, b.Name) })
	slices.SortFunc(next.Programs, func(a, b lock.Program) int { return strings.Compare(a.Name, b.Name) })
	return nil
}

// oldLock reads the existing lock. It returns nil if the file is missing or empty.
func (w *Builder) oldLock(path string) (*lock.Lock, error) {
	data, err := w.readFile(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(data) == 0 {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read lock: %w", err)
	}
	old, err := lock.Decode(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w; remove it to create a new one", path, err)
	}
	return old, nil
}
