// Package assemble turns locked packages and a recipe's edits into the tree of a root image. It is the only package
// that converts Debian packages to files.
//
// Each package is unpacked once, in parallel, into a tree that is cached by the digest of the .deb. The lock's groups
// of packages are stacked in order; the tree after each group is cached by the digests of the groups below and its own
// packages. Within a group, the real maintainer scripts run under the real dpkg, both from the tree itself, in a
// namespace that is isolated from the host (see [assembly.run]). The scripts create their own accounts, which get
// their pinned IDs at that moment (see [toolWrapper]). Then the recipe's files activate triggers as a package's would,
// kernel modules are selected, decompressed and indexed, the recipe's edits are applied, and sealing removes identity,
// secrets, logs, caches and state.
//
// Promises: one configuration gives one tree, wherever and whenever it is assembled. The host is not modified. An
// error names the package whose script failed and includes its output. A canceled context leaves no process behind.
//
// It needs root, or a user namespace with a range of IDs, which BecomeRoot creates.
//
// Rejected: emulating the scripts instead of running them. The scripts of a bootable system of 138 packages were
// measured at 6 seconds on two CPUs, less than unpacking it, and the same code configures Ceph, Kubernetes and
// OpenStack together (775 packages), which no emulation would get right. Only the parts that scripts cannot determine
// are computed: modules, units, accounts and sealing. Also rejected: apt in a chroot (it has no layers, depends on the
// current state of the archive, and acts on the host's /dev and /proc) and dpkg --unpack (it is a single process and
// decompresses every time). Accounts are not created before the scripts run, because a script that finds its account
// skips the groups and the home directory; nor are they only renumbered afterward, because scripts write IDs to files.
package assemble

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"roost/builder/cores"
	"roost/builder/deb"
	"roost/builder/firmware"
	"roost/builder/lock"
	"roost/builder/recipe"
	"roost/builder/tree"
	"roost/images"
)

// Config specifies what to assemble. Store, Deb, Lock and Recipe are required.
type Config struct {
	Store    *tree.Store
	Deb      func(images.Digest) (path string, err error) // returns the path of a fetched .deb
	Lock     *lock.Lock                                   // the packages
	Recipe   *recipe.Recipe                               // the edits
	Programs func(context.Context) ([]Program, error)     // waits until they are compiled; may be nil
	// Files are the builder's own files, such as trusted keys and the release identity. They override the recipe's.
	Files []recipe.File
	IDs   IDs
	Cores *cores.Pool  // nil uses all CPUs
	Log   *slog.Logger // may be nil

	// Modules is called with a tree of only the modules as soon as the kernel and its modules are likely to be final,
	// so that work on them can start. The result has the final ones. It may be called more than once and from another
	// goroutine, and may be nil.
	Modules func(tree.Tree, Kernel)
}

// Result is an assembled image.
type Result struct {
	Tree      tree.Tree
	Kernel    Kernel       // zero in an image without one; its content is in the store
	Microcode []tree.Entry // files for the initrd; they are not in Tree
	Packages  []Installed  // packages from dpkg's status file, and those that firmware was taken from
	Units     []string     // enabled units, sorted
	Warnings  []string     // warnings for the recipe's author; also logged
}

// Installed is a package in the image.
type Installed struct {
	Name         string   `json:"name"`
	Version      string   `json:"version"`
	Architecture string   `json:"architecture"`
	Source       string   `json:"source"`        // name of the source package
	SourceVer    string   `json:"sourceVersion"` // its version
	Files        []string `json:"files"`         // paths in the image, absolute, sorted; directories left out
}

// assembly is the state of one call of Tree.
type assembly struct {
	Config
	programs []Program
	firmware []*layer                 // the packages of Lock.Firmware
	digests  map[string]images.Digest // digests of the programs by path; set by finishKey
	memory   deb.DecoderPool
	copies   *copies                // shared between jobs; may be nil
	trash    *errgroup.Group        // removes job directories in the background; may be nil
	emulator func() (string, error) // see unpackEmulator; may be nil
	plain    sync.Pool              // pool of *bytes.Buffer, for decompressed modules
}

// finishVersion is part of the key of every finished tree. Change it when editing or sealing changes.
const finishVersion = "finish 11"

// Tree assembles an image. If nothing changed since an earlier call, the result comes from the store.
func Tree(ctx context.Context, c Config) (Result, error) {
	a := &assembly{Config: c}
	if a.Log == nil {
		a.Log = slog.New(slog.DiscardHandler)
	}
	if a.Cores == nil {
		a.Cores = cores.New(runtime.GOMAXPROCS(0))
	}
	result, err := a.tree(ctx)
	if err == nil {
		err = checkServices(a.Recipe, result.Tree)
	}
	var ineffective, readOnly []string
	if err == nil {
		ineffective, err = a.ineffectiveFiles(result.Tree)
	}
	if err == nil {
		readOnly, err = a.readOnlyHomes(result.Tree)
	}
	if err != nil {
		return Result{}, fmt.Errorf("cannot assemble %s: %w", a.Recipe.Name, explainFull(err))
	}
	// These warnings are not cached, because they contain positions in the recipe.
	result.Warnings = slices.Concat(result.Warnings, gateWarnings(a.Recipe, result.Tree), ineffective, readOnly)
	for _, w := range result.Warnings {
		a.Log.Warn(w)
	}
	return result, nil
}

// errFound cancels the remaining work after a cache hit.
var errFound = errors.New("the image is in the store")

// tree configures the packages while the programs are being compiled.
func (a *assembly) tree(ctx context.Context) (Result, error) {
	dir, err := a.Store.Scratch("copies-")
	if err != nil {
		return Result{}, err
	}
	a.copies = &copies{dir: dir, kept: map[copyKey]string{}}
	a.trash = new(errgroup.Group)
	defer a.trash.Wait() // pruning the cache removes any leftovers
	defer a.discard(dir)
	a.emulator = sync.OnceValues(func() (string, error) { return a.unpackEmulator(dir) })
	var key images.Digest
	var result Result
	var configured tree.Tree
	group, early := errgroup.WithContext(ctx)
	group.Go(func() (err error) { configured, err = a.configured(early); return err })
	group.Go(func() (err error) {
		a.firmware, err = a.unpackAll(early, []lock.Group{{Packages: a.Lock.Firmware}})[0].wait()
		return err
	})
	group.Go(func() (err error) {
		if a.Programs != nil {
			a.programs, err = a.Programs(early)
			if err != nil {
				return err
			}
		}
		key, err = a.finishKey()
		if err != nil {
			return err
		}
		var found bool
		result, found, err = a.loadResult(early, key)
		if err == nil && found {
			err = errFound
		}
		return err
	})
	switch err := group.Wait(); {
	case err == errFound:
		return result, nil
	case err != nil:
		return Result{}, err
	}
	result, err = a.finish(ctx, configured)
	if err != nil {
		return Result{}, err
	}
	return result, a.saveResult(key, result)
}

// discard removes a directory, in the background if possible.
func (a *assembly) discard(dir string) {
	if a.trash == nil {
		os.RemoveAll(dir)
		return
	}
	a.Cores.Go(context.Background(), a.trash, func() error { return os.RemoveAll(dir) })
}

// configured returns the tree of all packages. The kernel modules are prepared speculatively while later packages are
// configured. If those packages change the modules, finish misses the cache and prepares them again.
func (a *assembly) configured(ctx context.Context) (tree.Tree, error) {
	ctx, cancel := context.WithCancel(ctx)
	var early errgroup.Group
	begun := false
	t, err := a.groups(ctx, func(t tree.Tree) {
		kernel, ok, err := FindKernel(t)
		if begun || !ok || err != nil {
			return
		}
		begun = true
		early.Go(func() error {
			_, err := a.modules(ctx, t, kernel)
			return err
		})
	})
	if err != nil {
		cancel()
	}
	early.Wait() // a relevant failure recurs in finish
	cancel()
	return t, err
}

// finish turns the tree of configured packages into an image.
func (a *assembly) finish(ctx context.Context, t tree.Tree) (Result, error) {
	t, err := a.triggerFiles(ctx, t)
	if err != nil {
		return Result{}, err
	}
	kernel, ok, err := FindKernel(t)
	if err != nil {
		return Result{}, err
	}
	if ok {
		t, err = a.modules(ctx, t, kernel)
		if err != nil {
			return Result{}, err
		}
	}
	packages, err := a.installed(t)
	if err != nil {
		return Result{}, err
	}
	t, keys, err := a.removeKeys(t, packages)
	if err != nil {
		return Result{}, err
	}
	t, err = a.disableRecommended(t, packages)
	if err != nil {
		return Result{}, err
	}
	selection, err := firmware.Select(a.Store, t, kernel.Version, a.Recipe.Kernel.FirmwareFiles)
	if err != nil {
		return Result{}, err
	}
	t, packages, err = a.addFirmware(t, selection, packages)
	if err != nil {
		return Result{}, err
	}
	t, err = a.edit(t)
	if err != nil {
		return Result{}, err
	}
	t, microcode := firmware.SplitMicrocode(t, selection.Rules)
	t, warnings, err := a.seal(t)
	if err != nil {
		return Result{}, err
	}
	warnings = slices.Concat(keys, warnings, a.firmwareWarnings(t, selection))
	for i := range packages {
		packages[i].Files = present(t, packages[i].Files)
	}
	return Result{
		Tree: t, Kernel: kernel, Microcode: microcode, Packages: packages, Units: EnabledUnits(t), Warnings: warnings,
	}, nil
}

// finishKey returns the digest of all inputs of the finished tree.
func (a *assembly) finishKey() (images.Digest, error) {
	keys := a.groupKeys()
	parts := []string{finishVersion, string(a.Recipe.Digest())}
	if len(keys) > 0 {
		parts = append(parts, string(keys[len(keys)-1]))
	}
	parts = append(parts, fmt.Sprint(a.pinned(recipeLayer)))
	for _, p := range a.Lock.Firmware {
		parts = append(parts, string(p.SHA256))
	}
	files, err := json.Marshal(a.Files)
	if err != nil {
		return "", err
	}
	parts = append(parts, string(files))
	a.digests = map[string]images.Digest{}
	for _, p := range a.programs {
		d, err := digestFile(p.Path)
		if err != nil {
			return "", err
		}
		a.digests[p.Path] = images.Digest("sha256:" + d)
		parts = append(parts, p.Target, d)
		parts = append(parts, p.Links...)
	}
	return keyOf(parts...), nil
}

func digestFile(name string) (string, error) {
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	h := sha256.New()
	_, err = io.Copy(h, f)
	return hex.EncodeToString(h.Sum(nil)), err
}

// record is the metadata of a saved result.
type record struct {
	Kernel   Kernel      `json:"kernel"`
	Packages []Installed `json:"packages"`
	Units    []string    `json:"units"`
	Warnings []string    `json:"warnings,omitempty"`
}

// saveResult stores a result as two trees: the image, and one with the record, the kernel and the microcode.
func (a *assembly) saveResult(key images.Digest, r Result) error {
	b, err := json.Marshal(record{r.Kernel, r.Packages, r.Units, r.Warnings})
	if err != nil {
		return err
	}
	d := tree.NewDraft()
	if err := a.write(d, "/record", 0o644, b); err != nil {
		return err
	}
	if r.Kernel.Image != "" {
		if err := d.Put(tree.Entry{Path: "/kernel", Type: tree.File, Mode: 0o644, Blob: r.Kernel.Image,
			Size: r.Kernel.Size}); err != nil {
			return err
		}
	}
	for _, e := range r.Microcode {
		if err := d.Put(e); err != nil {
			return err
		}
	}
	meta, err := d.Tree()
	if err != nil {
		return err
	}
	return errors.Join(a.Store.SaveTree(keyOf("record", string(key)), meta), a.Store.SaveTree(key, r.Tree))
}

func (a *assembly) loadResult(ctx context.Context, key images.Digest) (Result, bool, error) {
	t, ok, err := a.Store.LoadTree(ctx, key)
	if err != nil || !ok {
		return Result{}, false, err
	}
	meta, ok, err := a.Store.LoadTree(ctx, keyOf("record", string(key)))
	if err != nil || !ok {
		return Result{}, false, err
	}
	e, _ := meta.Lookup("/record")
	b, err := a.Store.ReadFile(e.Blob)
	if err != nil {
		return Result{}, false, nil // damaged and removed from the store, so rebuild it
	}
	var r record
	if err := json.Unmarshal(b, &r); err != nil {
		return Result{}, false, nil
	}
	_, microcode := firmware.SplitMicrocode(meta, nil)
	return Result{
		Tree: t, Kernel: r.Kernel, Microcode: microcode, Packages: r.Packages, Units: r.Units, Warnings: r.Warnings,
	}, true, nil
}

// keyOf returns a digest that is unique to a list of strings.
func keyOf(parts ...string) images.Digest {
	h := sha256.New()
	for _, p := range parts {
		var n [8]byte
		binary.BigEndian.PutUint64(n[:], uint64(len(p)))
		h.Write(n[:])
		h.Write([]byte(p))
	}
	return images.Digest("sha256:" + hex.EncodeToString(h.Sum(nil)))
}
