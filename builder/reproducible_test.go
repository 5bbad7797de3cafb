package builder_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"roost/builder/archive"
	"roost/builder/program"
	"roost/images"
	"roost/images/depot"
	"roost/images/keys"
	"roost/images/uki"
	"roost/images/uki/authenticode"
	"roost/test/scenario"
)

// site is one of the places where the same lock is built: a checkout, what the build keeps, and what surrounds it.
type site struct {
	roost, source, keys, dir string
	recipe                   string   // name of a shipped one
	arguments                []string // more for roost build
	environment              []string // more than the test's own
	shell                    string   // what happens before roost starts
}

// command returns roost as it runs in the site's checkout.
func (s site) command(t *testing.T, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), "/bin/sh",
		append([]string{"-ec", s.shell + "\nexec \"$@\"", "sh", s.roost}, args...)...)
	cmd.Dir = s.source
	cmd.Env = append(os.Environ(), s.environment...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUTS}
	return cmd
}

// run runs roost in the site's checkout and returns what it printed.
func (s site) run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := s.command(t, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("roost %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// release builds the recipe from its committed lock. If the mirror has dropped a locked package, it locks again in the
// site's copy of the checkout.
func (s site) release(t *testing.T, depotDir string) {
	t.Helper()
	file := "recipes/" + s.recipe + ".yaml"
	args := append([]string{"build", file, "--keys", s.keys, "--depot", depotDir}, s.arguments...)
	out, err := s.command(t, args...).CombinedOutput()
	if err != nil && bytes.Contains(out, []byte("the mirror no longer has this version")) {
		t.Logf("the mirror has dropped a locked package; locked again:\n%s", s.run(t, "lock", file))
		out, err = s.command(t, args...).CombinedOutput()
	}
	if err != nil {
		t.Fatalf("roost %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	t.Logf("%s", out)
}

// build builds the recipe, makes its media, and returns the SHA-256 of all that must not depend on the site, by name.
func (s site) build(t *testing.T) map[string]string {
	t.Helper()
	depotDir := filepath.Join(s.dir, "depot")
	disk := filepath.Join(s.dir, "disk.raw")
	iso := filepath.Join(s.dir, "disc.iso")
	s.release(t, depotDir)
	s.run(t, "image", "disk", depotDir, disk)
	s.run(t, "image", "iso", depotDir, iso)
	sums := map[string]string{"disk image": sumSparse(t, disk), "ISO image": sumSparse(t, iso)}

	d, err := depot.Open(t.Context(), depotDir, depot.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	r, err := d.Get(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	sums["manifest"] = string(r.Manifest.Digest)
	for _, kind := range images.Kinds() {
		body, part, err := r.Content(t.Context(), kind)
		if err != nil {
			t.Fatal(err)
		}
		sums[string(kind)] = string(part.Digest)
		if kind == images.KindUKI {
			maps.Copy(sums, insideUKI(t, body))
		}
		if err := body.Close(); err != nil {
			t.Fatal(err)
		}
	}
	papers, err := r.Attachments(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for mediaType, paper := range papers {
		sums[mediaType] = string(images.DigestOf(paper))
	}
	return sums
}

// insideUKI returns the initrd of a UKI, and all of it but its signature, which is what Authenticode's digest covers.
func insideUKI(t *testing.T, body io.Reader) map[string]string {
	t.Helper()
	pe, err := io.ReadAll(body)
	if err != nil {
		t.Fatal(err)
	}
	image, err := uki.Open(bytes.NewReader(pe), int64(len(pe)))
	if err != nil {
		t.Fatal(err)
	}
	initrd, err := io.ReadAll(image.Initrd())
	if err != nil {
		t.Fatal(err)
	}
	unsigned, err := authenticode.Digest(pe)
	if err != nil {
		t.Fatal(err)
	}
	return map[string]string{"initrd": string(images.DigestOf(initrd)), "UKI without signature": string(unsigned)}
}

// sumSparse returns a digest of a file's size and of every block that is not zero, reading no holes.
func sumSparse(t *testing.T, path string) string {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		t.Fatal(err)
	}
	h := sha256.New()
	block := make([]byte, 1<<20)
	zero := make([]byte, 1<<20)
	h.Write(binary.LittleEndian.AppendUint64(nil, uint64(info.Size())))
	for at := int64(0); ; at += int64(len(block)) {
		data, err := unix.Seek(int(f.Fd()), at, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return hex.EncodeToString(h.Sum(nil))
		}
		if err != nil {
			t.Fatal(err)
		}
		at = data / int64(len(block)) * int64(len(block))
		n, err := f.ReadAt(block, at)
		if err != nil && err != io.EOF {
			t.Fatal(err)
		}
		if !bytes.Equal(block[:n], zero[:n]) {
			h.Write(binary.LittleEndian.AppendUint64(nil, uint64(at)))
			h.Write(block[:n])
		}
	}
}

// TestReproducible builds the shipped edge twice through the command and compares every byte of what comes out, media
// included. The second build shares the downloaded packages and Go modules with the first, and nothing else: another
// checkout, cache, compiler cache, directory for temporary files, umask, locale, time zone, host name, number of
// processors, no network, and later. Then the image is looked at by its own programs, and built again with nothing
// changed.
func TestReproducible(t *testing.T) {
	scenario.Require(t, "reproducible/edge")
	first := buildTwice(t, "edge", archive.SectionBlobs)
	started := time.Now()
	first.run(t, "build", "recipes/edge.yaml", "--keys", first.keys, "--depot", filepath.Join(first.dir, "depot"))
	scenario.Figure(t, "build with nothing changed", time.Since(started).Round(time.Millisecond).String())
}

// TestRecipesReproducible does so with every other recipe that ships, except that the two builds share compiled
// programs: TestReproducible and TestProgramsReproducible compile those again.
func TestRecipesReproducible(t *testing.T) {
	locks, err := filepath.Glob("../recipes/*.lock")
	if err != nil || len(locks) < 2 {
		t.Fatalf("found recipes %v, %v", locks, err)
	}
	locks = slices.DeleteFunc(locks, func(lock string) bool { return filepath.Base(lock) == "edge.lock" })
	for _, lock := range shard(t, "reproducible", 2, locks) {
		name := strings.TrimSuffix(filepath.Base(lock), ".lock")
		t.Run(name, func(t *testing.T) { buildTwice(t, name, archive.SectionBlobs, program.Section) })
	}
}

// buildTwice builds a shipped recipe here and elsewhere, compares, and has the image's own programs look at it. The
// builds share the named sections of the cache.
func buildTwice(t *testing.T, recipe string, shared ...string) site {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root for namespaces; CI has it")
	}
	source, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	first := site{roost: filepath.Join(dir, "roost"), source: filepath.Join(dir, "checkout"),
		keys: filepath.Join(dir, "keys"), dir: filepath.Join(dir, "1"), recipe: recipe}
	compileRoost(t, source, first.roost)
	if err := errors.Join(keys.Init(first.keys, "Test"), os.Mkdir(first.dir, 0o755),
		os.Mkdir(first.source, 0o755)); err != nil {
		t.Fatal(err)
	}
	copyCheckout(t, source, first.source)
	want := first.build(t)
	second := elsewhere(t, first, filepath.Join(dir, "another place", "deeper"), shared)
	started := time.Now()
	got := second.build(t)
	scenario.Figure(t, recipe+", second build with media", time.Since(started).Round(time.Second).String())
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if got[name] != want[name] {
			t.Errorf("%s differs: %s, then %s", name, want[name], got[name])
		}
	}
	if len(want) != 12 || len(got) != len(want) {
		t.Errorf("%d things were compared with %d, want 12", len(want), len(got))
	}
	inspect(t, first)
	return first
}

// elsewhere is a site that has nothing in common with first but the command, the keys, Go's modules, and the named
// sections of the cache.
func elsewhere(t *testing.T, first site, dir string, shared []string) site {
	t.Helper()
	s := site{roost: first.roost, recipe: first.recipe, keys: first.keys, source: filepath.Join(dir, "checkout"),
		dir: filepath.Join(dir, "out"), arguments: []string{"--offline"}}
	cache := filepath.Join(dir, "cache")
	for _, sub := range []string{s.source, s.dir, cache, filepath.Join(dir, "tmp"), filepath.Join(dir, "home")} {
		if err := os.MkdirAll(sub, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	s.shell = "umask 077; hostname elsewhere"
	s.environment = []string{
		"ROOST_CACHE=" + cache, "GOCACHE=" + filepath.Join(dir, "go-build"), "GOMODCACHE=" + command(t, first.source,
			"go", "env", "GOMODCACHE"),
		"GOPROXY=off", "TMPDIR=" + filepath.Join(dir, "tmp"), "HOME=" + filepath.Join(dir, "home"),
		"TZ=Asia/Kathmandu", "LC_ALL=tr_TR.UTF-8", "LANG=tr_TR.UTF-8", "USER=somebody", "GOMAXPROCS=3",
		"SOURCE_DATE_EPOCH=1",
	}
	copyCheckout(t, first.source, s.source)
	shareCache(t, cache, shared...)
	return s
}

// shareCache links the named sections of this computer's build cache into another one.
func shareCache(t *testing.T, cache string, shared ...string) {
	t.Helper()
	common, err := archive.DefaultDir(os.Getenv)
	if err != nil {
		t.Fatal(err)
	}
	for _, section := range shared {
		dir := filepath.Join(common, section)
		if err := errors.Join(os.MkdirAll(dir, 0o755), os.Symlink(dir, filepath.Join(cache, section))); err != nil {
			t.Fatal(err)
		}
	}
}

// copyCheckout copies sources, with other permissions and times.
func copyCheckout(t *testing.T, from, to string) {
	t.Helper()
	command(t, from, "sh", "-c",
		`umask 077; tar --exclude=./.git --exclude=./out -c . | tar -C "$1" --no-same-permissions -xm`, "sh", to)
}

// inspect unpacks the root image that lies in the disk image of s, and asks the image's own programs whether it is
// sound.
func inspect(t *testing.T, s site) {
	t.Helper()
	d, err := depot.Open(t.Context(), filepath.Join(s.dir, "depot"), depot.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	r, err := d.Get(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	body, _, err := r.Content(t.Context(), images.KindRoot)
	if err != nil {
		t.Fatal(err)
	}
	defer body.Close()
	image := filepath.Join(s.dir, "root.erofs")
	root := filepath.Join(s.dir, "root")
	f, err := os.Create(image)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(f, body); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	command(t, s.dir, "fsck.erofs", "--extract="+root, image)
	emulator := unpackEmulator(t, s)
	cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "--uts", "--net", "--ipc", "--pid", "--fork",
		"--kill-child", "sh", "-ec", enterScript, "sh", root, checkScript, emulator)
	if emulator != "" { // in a user namespace, its rule affects no other process
		same := []syscall.SysProcIDMap{{Size: 1 << 16}}
		cmd.SysProcAttr = &syscall.SysProcAttr{
			Cloneflags: syscall.CLONE_NEWUSER, UidMappings: same, GidMappings: same, GidMappingsEnableSetgroups: true,
		}
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("the image fails its checks: %v\n%s", err, out)
	}
}

// enterScript runs the script $2 in the tree $1. $3 is empty, or an emulator for arm64 as in package assemble.
const enterScript = `
if [ -n "$3" ]; then
	mount -t binfmt_misc roost /proc/sys/fs/binfmt_misc
	printf %s ':roost:M:18:\xb7\x00::/proc/self/fd/3:PF' 3<"$3" >/proc/sys/fs/binfmt_misc/register
fi
mount --rbind /dev "$1/dev"
mount -t proc proc "$1/proc"
exec chroot "$1" /bin/sh -exc "$2"`

// unpackEmulator returns the path of the emulator that the build of s has used, or "" if it needed none.
func unpackEmulator(t *testing.T, s site) string {
	t.Helper()
	_, l := loadLocked(t, filepath.Join(s.source, "recipes", s.recipe+".lock"))
	if l.Emulator == nil || l.Architecture == runtime.GOARCH {
		return ""
	}
	common, err := archive.DefaultDir(os.Getenv)
	if err != nil {
		t.Fatal(err)
	}
	cache, err := archive.OpenCache(common)
	if err != nil {
		t.Fatal(err)
	}
	defer cache.Close()
	file, err := cache.Blob(l.Emulator.SHA256)
	if err != nil {
		t.Fatal(err)
	}
	const name = "./usr/bin/qemu-aarch64"
	command(t, s.dir, "sh", "-c", `dpkg-deb --fsys-tarfile "$1" | tar -x "$2"`, "sh", file, name)
	return filepath.Join(s.dir, name)
}

// compileRoost compiles the command with the flags of make build, so that both use the same entries of Go's cache.
func compileRoost(t *testing.T, source, file string) {
	t.Helper()
	command(t, source, "env", "CGO_ENABLED=0", "go", "build", "-trimpath", "-o", file, ".")
}

// command runs a program and returns what it printed, without the last newline.
func command(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = dir
	var errs bytes.Buffer
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", name, err, out, errs.String())
	}
	return strings.TrimSuffix(string(out), "\n")
}

// checkScript asks an image whether it is sound. Every program must find its libraries.
const checkScript = `
systemctl --root=/ is-enabled ssh.service
[ "$(systemctl --root=/ get-default)" != "" ]
ldconfig -p | grep -q libc.so.6
mkdir -p /var/lib && ln -s /usr/lib/sysimage/dpkg /var/lib/dpkg && dpkg --audit && dpkg -s systemd >/dev/null
[ -s /usr/lib/udev/hwdb.bin ]
[ "$(ls /etc/ssl/certs | wc -l)" -gt 100 ]
getent passwd admin | grep -q :1000:
systemd-analyze --man=no verify default.target
systemd-tmpfiles --create --prefix=/var
[ "$(stat -c %a /var/tmp)" = 1777 ]
modprobe --show-depends -S $(ls /usr/lib/modules) dm_verity >/dev/null
modprobe --show-depends -S $(ls /usr/lib/modules) virtio_net >/dev/null
set +x
for f in /usr/bin/* /usr/sbin/*; do
	if ! out=$(ldd $f 2>&1); then continue; fi
	case $out in *"not found"*) echo "$f: $out"; exit 1;; esac
done
`
