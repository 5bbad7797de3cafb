package builder_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"golang.org/x/sys/unix"

	"roost/builder"
	"roost/builder/archive"
	"roost/builder/deb/debtest"
	"roost/builder/distribution"
	"roost/builder/lock"
	"roost/images/keys"
)

// world is a small archive with a mirror that serves it, and a recipe of it: an image with all parts of a real one,
// whose kernel is none and whose init says nothing. A build of it takes a second.
type world struct {
	dir          string // the recipe is in here
	distribution string // whose key the builder trusts
	set          *keys.Set
	key          *debtest.Key
	suite        debtest.Suite
	mirror       *httptest.Server

	mu    sync.Mutex
	files map[string][]byte // what the mirror serves, by path
}

const worldRecipe = `name: small
version: 1.0
architecture: amd64
base: {minimum: none, suites: [{name: trixie, components: [main]}]}
packages: [base-files, tools, systemd-boot-efi]
kernel: {flavour: standard}
slot: {root: 64MiB, verity: 4MiB, state: 128MiB}
`

// sharedKeys returns one key set for all tests, because generating RSA keys takes as long as a build.
var sharedKeys = sync.OnceValues(func() (*keys.Set, error) {
	dir, err := os.MkdirTemp("", "roost-keys-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if err := keys.Init(dir, "Test"); err != nil {
		return nil, err
	}
	return keys.Open(dir)
})

func newWorld(t *testing.T) *world {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root for namespaces; CI has it")
	}
	w := &world{dir: t.TempDir(), key: debtest.NewKey(t, "archive", time.Now().AddDate(-1, 0, 0), 2*365*24*time.Hour)}
	w.distribution = distribution.Default
	w.suite = debtest.Suite{Codename: "trixie", Date: time.Now().Add(-time.Hour), Keys: []*debtest.Key{w.key},
		Packages: worldPackages(t)}
	w.files = w.suite.Files(t)
	w.mirror = httptest.NewServer(http.StripPrefix("/debian/",
		http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			w.mu.Lock()
			content, ok := w.files[r.URL.Path]
			w.mu.Unlock()
			if !ok {
				http.NotFound(rw, r)
				return
			}
			http.ServeContent(rw, r, "", time.Time{}, bytes.NewReader(content))
		})))
	t.Cleanup(w.mirror.Close)
	program := filepath.Join(w.dir, "source", "appliance", "initrd")
	err := errors.Join(
		os.WriteFile(w.recipe(), []byte(worldRecipe), 0o644), os.MkdirAll(program, 0o755),
		os.WriteFile(filepath.Join(w.dir, "source", "go.mod"), []byte("module roost\n\ngo 1.26\n\ntoolchain "+
			runtime.Version()+"\n"), 0o644),
		os.WriteFile(filepath.Join(program, "main.go"), []byte("package main\n\nfunc main() {}\n"), 0o644),
	)
	if err == nil {
		w.set, err = sharedKeys()
	}
	if err != nil {
		t.Fatal(err)
	}
	return w
}

func (w *world) recipe() string { return filepath.Join(w.dir, "small.yaml") }

// shop is a builder with its cache in dir that trusts the world's archive.
func (w *world) shop(t *testing.T, dir string) *builder.Builder {
	t.Helper()
	cache, err := archive.OpenCache(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cache.Close() })
	mirror, err := archive.ParseMirror(w.mirror.URL + "/debian security=" + w.mirror.URL + "/debian")
	if err != nil {
		t.Fatal(err)
	}
	ids, err := os.ReadFile("../recipes/ids.yaml")
	if err != nil {
		t.Fatal(err)
	}
	shipped := fstest.MapFS{"ids.yaml": {Data: ids}, "keys/" + w.distribution + "-test.gpg": {Data: w.key.Public(t)}}
	return &builder.Builder{Cache: cache, Shipped: shipped, Module: filepath.Join(w.dir, "source"),
		Mirror: func(distribution.Distribution) (archive.Mirror, error) { return mirror, nil }}
}

func (w *world) order(depot string) builder.Request {
	return builder.Request{Recipe: w.recipe(), Keys: w.set, Depot: depot}
}

// smallDisk mounts a file system of size bytes, which resize changes.
func smallDisk(t *testing.T, size int) (dir string, resize func(size int)) {
	t.Helper()
	dir = t.TempDir()
	resize = func(size int) {
		if err := unix.Mount("roost-test", dir, "tmpfs", unix.MS_REMOUNT, fmt.Sprintf("size=%d", size)); err != nil {
			t.Fatal(err)
		}
	}
	if err := unix.Mount("roost-test", dir, "tmpfs", 0, fmt.Sprintf("size=%d", size)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	return dir, resize
}

// worldPackages are the packages of the world. Their programs are this computer's own.
func worldPackages(t *testing.T) []debtest.Package {
	t.Helper()
	link := func(name, target string) debtest.File {
		return debtest.File{Name: name, Linkname: target, Type: '2', Mode: 0o777}
	}
	loader := debtest.Package{Control: "Package: systemd-boot-efi\nVersion: 1\nArchitecture: amd64"}
	for _, name := range []string{"linuxx64.efi.stub", "systemd-bootx64.efi"} {
		loader.Files = append(loader.Files, fromHost(t, "/usr/lib/systemd/boot/efi/"+name, 0o644))
	}
	tools := debtest.Package{Control: "Package: tools\nVersion: 1\nArchitecture: amd64"}
	have := map[string]bool{}
	for _, name := range strings.Fields("sh unshare setpriv mount cat rm mkdir ln mv chmod chown grep ls ldconfig") {
		for i, file := range withLibraries(t, name) {
			real, err := filepath.EvalSymlinks(file)
			if err != nil {
				t.Fatal(err)
			}
			f := fromHost(t, real, 0o755)
			f.Name = "usr/bin/" + name
			if i > 0 {
				f.Name = strings.TrimPrefix(file, "/")
			}
			if !strings.HasPrefix(f.Name, "usr/") {
				f.Name = "usr/" + f.Name
			}
			if !have[f.Name] {
				have[f.Name] = true
				tools.Files = append(tools.Files, f)
			}
		}
	}
	tools.Files = append(tools.Files, link("usr/sbin/depmod", "../bin/kmod"), debtest.File{
		Name: "usr/bin/kmod", Mode: 0o755,
		Body: "#!/bin/sh\nfor index in dep alias softdep; do : >/usr/lib/modules/$1/modules.$index; done\n",
	})
	const modules = "usr/lib/modules/6.12.1-test/"
	return []debtest.Package{
		{Control: "Package: base-files\nVersion: 1\nArchitecture: amd64", Files: []debtest.File{
			link("bin", "usr/bin"), link("lib", "usr/lib"), link("sbin", "usr/sbin"), link("lib64", "usr/lib64"),
			{Name: "usr/bin/"}, {Name: "usr/sbin/"}, {Name: "usr/lib/"}, {Name: "usr/lib64/"},
			{Name: "usr/lib/os-release", Body: "ID=debian\nVERSION_CODENAME=trixie\nPRETTY_NAME=\"Debian\"\n"},
			{Name: "etc/passwd", Body: "root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534::/nonexistent:/usr/sbin/nologin\n"},
			{Name: "etc/group", Body: "root:x:0:\nadm:x:4:\nshadow:x:42:\nnogroup:x:65534:\n"},
		}},
		{Control: "Package: linux-image-amd64\nVersion: 6.12.1\nArchitecture: amd64\nDepends: linux-image-6.12.1-test"},
		{Control: "Package: linux-image-6.12.1-test\nVersion: 6.12.1\nArchitecture: amd64", Files: []debtest.File{
			{Name: "boot/vmlinuz-6.12.1-test", Body: strings.Repeat("MZkern", 9000)}, {Name: modules + "modules.order"},
			{Name: modules + "modules.builtin"},
		}},
		loader, tools,
	}
}

func fromHost(t *testing.T, name string, mode int64) debtest.File {
	t.Helper()
	content, err := os.ReadFile(name)
	if err != nil {
		t.Skipf("needs what make host installs: %v", err)
	}
	return debtest.File{Name: strings.TrimPrefix(name, "/"), Body: string(content), Mode: mode}
}

// withLibraries returns the file of a program of this computer and those of its libraries.
func withLibraries(t *testing.T, name string) []string {
	t.Helper()
	program, err := exec.LookPath(name)
	if err != nil {
		t.Skipf("needs %s on this computer: %v", name, err)
	}
	files := []string{program}
	out, _ := exec.Command("ldd", program).Output() // fails for what needs no library
	for _, word := range strings.Fields(string(out)) {
		if path.IsAbs(word) {
			files = append(files, word)
		}
	}
	return files
}

// TestLockUpdate has the archive get a newer version of a package: a lock keeps the one it has while the archive has
// it, and takes the newer one when asked to, or when the old one is gone.
func TestLockUpdate(t *testing.T) {
	w := newWorld(t)
	shop := w.shop(t, t.TempDir())
	lockTo := func(update bool, want string) {
		t.Helper()
		changes, err := shop.Lock(t.Context(), w.recipe(), update)
		if err != nil {
			t.Fatal(err)
		}
		var said strings.Builder
		if err := lock.WriteDiff(&said, changes); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(strings.Fields(said.String()), " "); !strings.HasPrefix(got, want) {
			t.Errorf("with update %v it changed %q, want %q", update, got, want)
		}
	}
	if _, err := shop.Lock(t.Context(), w.recipe(), false); err != nil {
		t.Fatal(err)
	}
	newer := w.suite.Packages[len(w.suite.Packages)-1]
	newer.Control = strings.Replace(newer.Control, "Version: 1", "Version: 2", 1)
	w.offer(t, append(slices.Clone(w.suite.Packages), newer))
	lockTo(false, "nothing changed")
	lockTo(true, "upgraded tools 1 → 2 ")
	lockTo(true, "nothing changed")
	newer.Control = strings.Replace(newer.Control, "Version: 2", "Version: 3", 1)
	w.offer(t, append(slices.Clone(w.suite.Packages[:len(w.suite.Packages)-2]), newer))
	lockTo(false, "upgraded tools 2 → 3 ")
}

// TestLockComponents takes of each suite the components that the recipe names for it, and no others.
func TestLockComponents(t *testing.T) {
	w := newWorld(t)
	newer := w.suite.Packages[len(w.suite.Packages)-1]
	newer.Control = strings.Replace(newer.Control, "Version: 1", "Version: 2", 1)
	w.suite.Contrib = []debtest.Package{newer}
	w.offer(t, w.suite.Packages)
	more := debtest.Suite{Codename: "more", Date: w.suite.Date, Keys: w.suite.Keys,
		Contrib: []debtest.Package{{Control: "Package: other\nVersion: 1\nArchitecture: amd64"}}}
	maps.Copy(w.files, more.Files(t))
	write := strings.Replace(worldRecipe, "[main]}", "[main]}, {name: more, components: [contrib]}", 1)
	if err := os.WriteFile(w.recipe(), []byte(write), 0o644); err != nil {
		t.Fatal(err)
	}
	changes, err := w.shop(t, t.TempDir()).Lock(t.Context(), w.recipe(), false)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range changes {
		if c.Name == "tools" && c.New.Version != "1" {
			t.Errorf("tools %s comes from a component that the recipe does not name", c.New.Version)
		}
	}
}

// TestLockMoved has a package move to another place of the archive, as those of security updates do with a point
// release. The lock follows, though it is the same package.
func TestLockMoved(t *testing.T) {
	w := newWorld(t)
	write := strings.Replace(worldRecipe, "[main]", "[main, contrib]", 1)
	if err := os.WriteFile(w.recipe(), []byte(write), 0o644); err != nil {
		t.Fatal(err)
	}
	all := w.suite.Packages
	last := len(w.suite.Packages) - 1
	w.suite.Contrib = all[last:]
	w.offer(t, all[:last])
	shop := w.shop(t, t.TempDir())
	if _, err := shop.Lock(t.Context(), w.recipe(), false); err != nil {
		t.Fatal(err)
	}
	w.suite.Contrib = []debtest.Package{{Control: "Package: other\nVersion: 1\nArchitecture: amd64"}}
	w.offer(t, all)
	if changes, err := shop.Lock(t.Context(), w.recipe(), false); err != nil || len(changes) > 0 {
		t.Errorf("changes %v, %v", changes, err)
	}
	r, err := shop.Load(w.recipe())
	if err != nil {
		t.Fatal(err)
	}
	l, err := shop.ReadLock(r)
	if err != nil {
		t.Fatal(err)
	}
	if err := shop.Fetch(t.Context(), r, l); err != nil {
		t.Error(err)
	}
}

// TestLockLeavesOthersFiles: what lies beside a recipe is its owner's.
func TestLockLeavesOthersFiles(t *testing.T) {
	w := newWorld(t)
	mine := filepath.Join(w.dir, ".notes.tmp")
	if err := os.WriteFile(mine, []byte("mine"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := w.shop(t, t.TempDir()).Lock(t.Context(), w.recipe(), false); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(mine); err != nil || string(text) != "mine" {
		t.Errorf("it holds %q, %v", text, err)
	}
}

// offer has the archive hold other packages from now on.
func (w *world) offer(t *testing.T, packages []debtest.Package) {
	t.Helper()
	w.suite.Packages = packages
	w.suite.Date = w.suite.Date.Add(time.Minute)
	files := w.suite.Files(t)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.files = files
}
