package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"roost/images/disk"
)

func TestParseCmdline(t *testing.T) {
	hash := strings.Repeat("0a", 32)
	for _, test := range []struct{ in, want, err string }{
		{"roothash=" + hash + " quiet\n", hash, ""},
		{"panic=10 console=ttyS0 roothash=" + hash, hash, ""},
		{"panic=10", "", "contains no roothash="},
		{"roothash=" + hash + " roothash=" + hash, "", "two root hashes"},
		{"roothash=" + strings.ToUpper(hash), "", "64 lower-case"},
		{"roothash=0a", "", "64 lower-case"},
		{"roothash=", "", "64 lower-case"},
	} {
		got, err := parseCmdline(test.in)
		if got.rootHash != test.want || !errorHas(err, test.err) {
			t.Errorf("parseCmdline(%q) = %q, %v; want %q, error with %q",
				test.in, got.rootHash, err, test.want, test.err)
		}
	}
}

func errorHas(err error, want string) bool {
	if want == "" {
		return err == nil
	}
	return err != nil && strings.Contains(err.Error(), want)
}

func FuzzParseCmdline(f *testing.F) {
	f.Add("roothash=" + strings.Repeat("0a", 32))
	f.Add("a roothash=b roothash=c")
	f.Fuzz(func(t *testing.T, s string) {
		c, err := parseCmdline(s)
		if err == nil && (len(c.rootHash) != 64 || strings.Count(s, "roothash="+c.rootHash) < 1) {
			t.Errorf("accepted %q from %q", c.rootHash, s)
		}
	})
}

const (
	testDep = `kernel/a/low.ko:
kernel/a/mid.ko: kernel/a/low.ko
kernel/b/top-dev.ko: kernel/a/mid.ko kernel/a/low.ko
kernel/b/early.ko:
`
	testAlias   = "# Aliases\nalias pci:v00001AF4d00001041sv*sd*bc*sc*i* top_dev\nalias virtio:d00000001v* top_dev\nalias usb:v*p*d*dc*dsc*dp*ic08isc06ip50in* mid\n"
	testSoftdep = "softdep top_dev pre: early post: mid\n"
)

func testIndex(t testing.TB) *moduleIndex {
	t.Helper()
	x, err := readModuleIndex(fstest.MapFS{
		"modules.dep":     {Data: []byte(testDep)},
		"modules.alias":   {Data: []byte(testAlias)},
		"modules.softdep": {Data: []byte(testSoftdep)},
	}, "/lib/modules/x")
	if err != nil {
		t.Fatal(err)
	}
	return x
}

func TestModuleOrder(t *testing.T) {
	got := []string{}
	x := testIndex(t)
	insert := func(path string) error { got = append(got, filepath.Base(path)); return nil }
	if err := x.loadWith("top-dev", insert); err != nil {
		t.Fatal(err)
	}
	want := []string{"early.ko", "low.ko", "mid.ko", "top-dev.ko"}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("loaded %v, want %v", got, want)
	}
	if err := x.loadWith("top_dev", insert); err != nil || len(got) != len(want) {
		t.Errorf("loaded twice: %v, %v", got, err)
	}
	if err := x.loadWith("builtin", insert); err != nil {
		t.Errorf("an unknown module is no error, got %v", err)
	}
}

// A processor without SSE 4.2 refuses crc32c_intel: what wants a sum finds the other one.
func TestModuleSoftAlias(t *testing.T) {
	x, err := readModuleIndex(fstest.MapFS{
		"modules.dep":     {Data: []byte("kernel/crc32c-intel.ko:\nkernel/crc32c_generic.ko:\nkernel/ext4.ko:\n")},
		"modules.alias":   {Data: []byte("alias crypto-crc32c crc32c_intel\nalias crypto-crc32c crc32c_generic\n")},
		"modules.softdep": {Data: []byte("softdep ext4 pre: crypto-crc32c\n")},
	}, "/lib/modules/x")
	if err != nil {
		t.Fatal(err)
	}
	got := []string{}
	err = x.loadWith("ext4", func(path string) error {
		if filepath.Base(path) == "crc32c-intel.ko" {
			return unix.ENODEV
		}
		got = append(got, filepath.Base(path))
		return nil
	})
	if want := []string{"crc32c_generic.ko", "ext4.ko"}; err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("loaded %v, %v; want %v", got, err, want)
	}
}

func TestModuleMatch(t *testing.T) {
	x := testIndex(t)
	for alias, want := range map[string][]string{
		"pci:v00001AF4d00001041sv00001AF4sd00001100bc02sc00i00": {"top_dev"},
		"virtio:d00000001v00001AF4":                             {"top_dev"},
		"usb:v0781p5581d0100dc00dsc00dp00ic08isc06ip50in00":     {"mid"},
		"pci:v00008086d0000":                                    nil,
	} {
		if got := x.match(alias); !reflect.DeepEqual(got, want) {
			t.Errorf("match(%s) = %v, want %v", alias, got, want)
		}
	}
}

func FuzzModuleIndex(f *testing.F) {
	f.Add(testDep, testAlias, testSoftdep, "pci:v00001AF4")
	f.Add("a:a\n", "alias [ x", "softdep a pre: a", "[")
	f.Fuzz(func(t *testing.T, dep, alias, soft, modalias string) {
		x, err := readModuleIndex(fstest.MapFS{
			"modules.dep": {Data: []byte(dep)}, "modules.alias": {Data: []byte(alias)},
			"modules.softdep": {Data: []byte(soft)},
		}, "/")
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range append(x.match(modalias), "a") {
			if err := x.loadWith(name, func(string) error { return nil }); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestReleaseTime(t *testing.T) {
	for in, want := range map[string]int64{
		"ID=roost\nROOST_CREATED=1760000000\n": 1760000000,
		"ROOST_CREATED=\"1760000000\"":         1760000000,
		"ROOST_CREATED=-5":                     0,
		"ROOST_CREATED=soon":                   0,
		"":                                     0,
	} {
		got, ok := releaseTime(in)
		if ok != (want != 0) || ok && got.Unix() != want {
			t.Errorf("releaseTime(%q) = %v, %v", in, got, ok)
		}
	}
}

// TestAwaitLinks has interfaces that get a link one after the other: the site may be on any of them.
func TestAwaitLinks(t *testing.T) {
	for _, test := range []struct {
		carrier map[string]time.Duration // until it is there
		want    string
		took    time.Duration
	}{
		{map[string]time.Duration{"eth0": 0}, "eth0", 0},
		{map[string]time.Duration{"eth0": 0, "eth1": 2 * time.Second}, "eth0 eth1", 2 * time.Second},
		{map[string]time.Duration{"eth0": time.Second, "eth1": time.Hour}, "eth0", time.Second + othersWait},
		{map[string]time.Duration{"eth0": time.Hour}, "", carrierWait},
		{map[string]time.Duration{"cdc_ether": 0, "eth0": 12 * time.Second}, "cdc_ether eth0", 12 * time.Second},
		{map[string]time.Duration{"cdc_ncm": 0, "eth0": time.Hour}, "cdc_ncm", carrierWait},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			updates := make(chan netlink.LinkUpdate, 8)
			for _, after := range test.carrier {
				time.AfterFunc(after, func() { updates <- netlink.LinkUpdate{} })
			}
			links, err := (&machine{}).awaitLinks(func() (links []netlink.Link, _ error) {
				for _, name := range slices.Sorted(maps.Keys(test.carrier)) {
					a := netlink.LinkAttrs{
						Name: name, HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 1}, Flags: net.FlagUp,
					}
					if time.Since(began) >= test.carrier[name] {
						a.RawFlags = unix.IFF_LOWER_UP
					}
					links = append(links, &netlink.Dummy{LinkAttrs: a})
				}
				return links, nil
			}, updates, func(l netlink.Link) string { return l.Attrs().Name })
			if got := strings.ReplaceAll(linkNames(links), ",", ""); got != test.want ||
				(err == nil) != (test.want != "") || time.Since(began) != test.took {
				t.Errorf("%v: got %q after %s, %v", test.carrier, got, time.Since(began), err)
			}
		})
	}
}

// breakingServer serves content but ends each answer after a few bytes, as a bad cable does.
func breakingServer(t *testing.T, content []byte, piece int, ranges bool) *httptest.Server {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		from := 0
		if h := r.Header.Get("Range"); h != "" && ranges {
			if _, err := fmt.Sscanf(h, "bytes=%d-", &from); err != nil {
				t.Errorf("range %q: %v", h, err)
			}
			w.Header().Set("Content-Length", fmt.Sprint(len(content)-from))
			w.Header().Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", from, len(content)-1, len(content)))
			w.WriteHeader(http.StatusPartialContent)
		} else {
			w.Header().Set("Content-Length", fmt.Sprint(len(content)))
		}
		w.Write(content[from:min(from+piece, len(content))])
	}))
	t.Cleanup(s.Close)
	return s
}

func TestImageResumes(t *testing.T) {
	want := bytes.Repeat([]byte("block of the root image. "), 40000)
	enc, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	packed := enc.EncodeAll(want, nil)
	s := breakingServer(t, packed, len(packed)/2+1, true)
	f := &fetcher{client: s.Client(), con: &console{out: devNull(t), last: time.Now()}}
	path, err := f.image(s.URL+"/root/x.erofs.zst", filepath.Join(t.TempDir(), "root"))
	if err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(path)
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %d bytes, %v; want %d", len(got), err, len(want))
	}
}

func TestImageGivesUp(t *testing.T) {
	dir := t.TempDir()
	dead := breakingServer(t, bytes.Repeat([]byte{1}, 1000), 0, false)
	f := &fetcher{client: dead.Client(), con: &console{out: devNull(t), last: time.Now()}}
	if _, err := f.image(dead.URL, filepath.Join(dir, "a")); err == nil {
		t.Error("a server that never delivers gave no error")
	}
	absent := httptest.NewServer(http.NotFoundHandler())
	defer absent.Close()
	if _, err := f.image(absent.URL, filepath.Join(dir, "b")); !errorHas(err, "refuses") {
		t.Errorf("an absent image gave %v", err)
	}
}

// TestImageSurvivesForgetfulServer has a boot server that forgets the machine under way: it is asked for the address
// again, and for the rest of the file. One that goes on refusing is believed.
func TestImageSurvivesForgetfulServer(t *testing.T) {
	want := bytes.Repeat([]byte("block of the root image. "), 40000)
	enc, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	packed := enc.EncodeAll(want, nil)
	whole := breakingServer(t, packed, len(packed)/2+1, true)
	known := true
	asked := 0
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !known {
			http.Error(w, "no lease", http.StatusForbidden)
			return
		}
		known = false
		if asked > 0 && r.Header.Get("Range") == "" {
			t.Error("it starts over from the first byte")
		}
		whole.Config.Handler.ServeHTTP(w, r)
	}))
	defer s.Close()
	f := &fetcher{client: s.Client(), con: &console{out: devNull(t), last: time.Now()}}
	f.renew = func() error { asked++; known = true; return nil }
	path, err := f.image(s.URL+"/root/x.erofs.zst", filepath.Join(t.TempDir(), "root"))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) || asked != 1 {
		t.Errorf("got %d bytes, %v, after asking %d times; want %d", len(got), err, asked, len(want))
	}
	known = false
	asked = 0
	f.renew = func() error { asked++; return nil }
	if _, err := f.image(s.URL, filepath.Join(t.TempDir(), "root")); !errorHas(err, "refuses") || asked != 1 {
		t.Errorf("a server that goes on refusing gave %v after %d times", err, asked)
	}
}

func devNull(t *testing.T) *os.File {
	f, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

func TestResumeFromWrongAnswer(t *testing.T) {
	// A server that ignores Range would splice the start of the file into its middle.
	content := bytes.Repeat([]byte{7}, 100)
	s := breakingServer(t, content, 60, false)
	f := &fetcher{client: s.Client(), con: &console{out: devNull(t), last: time.Now()}}
	r := f.open(s.URL)
	defer r.Close()
	got, err := io.ReadAll(r)
	if err == nil {
		t.Errorf("read %d bytes from a server that cannot resume, no error", len(got))
	}
}

func TestWriteIdentity(t *testing.T) {
	root := t.TempDir()
	for _, dir := range []string{"etc", "var/lib/roost/identity"} {
		if err := os.MkdirAll(filepath.Join(root, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := writeIdentity(root); err != nil {
		t.Errorf("a machine without identity: %v", err)
	}
	if err := os.WriteFile(
		filepath.Join(root, "var/lib/roost/identity/machine-id"), []byte("abc\n"), 0o600,
	); err != nil {
		t.Fatal(err)
	}
	if err := writeIdentity(root); err != nil {
		t.Fatal(err)
	}
	if b, err := os.ReadFile(filepath.Join(root, "etc/machine-id")); err != nil || string(b) != "abc\n" {
		t.Errorf("machine-id is %q, %v", b, err)
	}
}

// TestLimitTrial holds that systemd finds the limit of a trial beside the daemon's unit, and that it is the image's.
func TestLimitTrial(t *testing.T) {
	root := t.TempDir()
	if err := limitTrial(root); err != nil {
		t.Fatal(err)
	}
	to, err := os.Readlink(filepath.Join(root, "run/systemd/system/roostd.service.d/trial.conf"))
	if err != nil || to != "/usr/lib/roost/trial.conf" {
		t.Errorf("it is %q, %v", to, err)
	}
}

// TestFormat cuts the power while the file system of a fresh partition is made: the next start makes it again, and only
// that one. A file system that somebody installs meanwhile stays.
func TestFormat(t *testing.T) {
	node := filepath.Join(t.TempDir(), "state")
	if err := os.WriteFile(node, append([]byte(disk.FreshMark), make([]byte, 64<<10)...), 0o600); err != nil {
		t.Fatal(err)
	}
	power := errors.New("the power went")
	for i, end := range []error{power, power, nil} {
		if fresh, err := isFresh(node); err != nil || !fresh {
			t.Errorf("fresh: %v, %v", fresh, err)
		}
		err := format(node, func() error {
			f, err := os.OpenFile(node, os.O_WRONLY, 0)
			if err != nil {
				return err
			}
			_, err = f.Write(bytes.Repeat([]byte{byte(i % 2 * 0xff)}, 1024)) // as mkfs begins, or a card erases
			return errors.Join(err, f.Close(), end)
		})
		if !errors.Is(err, end) {
			t.Error(err)
		}
		if end != nil {
			cut, err := os.ReadFile(node)
			if err != nil {
				t.Fatal(err)
			}
			installed := filepath.Join(t.TempDir(), "state")
			copy(cut[1080:], "\x53\xef") // ext4
			if err := os.WriteFile(installed, cut, 0o600); err != nil {
				t.Fatal(err)
			}
			if fresh, err := isFresh(installed); err != nil || fresh {
				t.Errorf("an installed file system would be made anew: %v, %v", fresh, err)
			}
		}
	}
	if fresh, err := isFresh(node); err != nil || fresh {
		t.Errorf("formatted, and yet fresh: %v, %v", fresh, err)
	}
}

func TestCheckState(t *testing.T) {
	for _, test := range []struct {
		exits []int // of e2fsck, one run after the other
		runs  string
		ok    bool
	}{
		{[]int{0}, "-p", true},
		{[]int{1}, "-p", true},
		{[]int{4, 1}, "-p; -f -y", true},
		{[]int{4, 4}, "-p; -f -y", false},
		{[]int{8}, "-p", false}, // no file system, or no disk
	} {
		var runs []string
		err := checkState(&console{out: os.Stderr}, func(flags ...string) error {
			runs = append(runs, strings.Join(flags, " "))
			if code := test.exits[len(runs)-1]; code != 0 {
				return &exitError{program: "e2fsck", code: code}
			}
			return nil
		})
		if got := strings.Join(runs, "; "); got != test.runs || (err == nil) != test.ok {
			t.Errorf("e2fsck exits with %v: ran %s, %v", test.exits, got, err)
		}
	}
}

func TestPartitionNode(t *testing.T) {
	for in, want := range map[string]string{
		"/dev/vda": "/dev/vda3", "/dev/nvme0n1": "/dev/nvme0n1p3", "/dev/mmcblk0": "/dev/mmcblk0p3",
		"/dev/sdb": "/dev/sdb3",
	} {
		if got := partitionNode(in, 3); got != want {
			t.Errorf("partitionNode(%s, 3) = %s, want %s", in, got, want)
		}
	}
}
