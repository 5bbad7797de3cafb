// Package released holds what the released versions stored, and tests that every later one opens it completely. The
// data of release 0.2 is described in second_test.go, that of 0.3 in third_test.go, and that of 0.4 in fourth_test.go
// and fourth_backups_test.go; the rest is of 0.1 (83cf8bc).
//
// testdata/first.tar.zst is a site of one controller and one worker as that version left it: store, depot, identities,
// state partitions, the worker's disk after an update from 1.1 to 2.0, an operator's keys and site, the leases of a
// boot server. In api are the answers that version gave to GET requests about this very site.
package released

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/control"
	"roost/appliance/trust"
	"roost/builder"
	"roost/builder/recipe"
	"roost/images/depot"
	"roost/images/durable"
	"roost/images/keys"
	"roost/images/release"
	"roost/pxe/lease"
	"roost/recipes"
	"roost/updater/slot"
)

var rewrite = flag.Bool("rewrite", false, "write testdata/api; only the first released version may do so")

// stored is when the data was made. Tests run at that time, or machines would have left and certificates ended.
var stored = time.Date(2026, 12, 20, 6, 15, 30, 0, time.UTC)

// unpack returns a directory with the data.
func unpack(t *testing.T) string { return unpackFile(t, "first.tar.zst") }

func unpackFile(t *testing.T, name string) string {
	t.Helper()
	file, err := os.Open(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	plain, err := zstd.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	dir := t.TempDir()
	for archive := tar.NewReader(plain); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return dir
		}
		if err == nil {
			err = place(filepath.Join(dir, filepath.Clean("/"+header.Name)), header, archive)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// place writes one file, and leaves out its blocks of zeros: disks and logs are mostly holes.
func place(path string, header *tar.Header, content io.Reader) error {
	if header.Typeflag == tar.TypeDir {
		return os.MkdirAll(path, header.FileInfo().Mode().Perm())
	}
	file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, header.FileInfo().Mode().Perm())
	if err != nil {
		return err
	}
	block := make([]byte, 1<<20)
	zeros := make([]byte, 1<<20)
	for at := int64(0); ; {
		n, err := io.ReadFull(content, block)
		if n > 0 && !bytes.Equal(block[:n], zeros[:n]) {
			if _, err := file.WriteAt(block[:n], at); err != nil {
				return err
			}
		}
		at += int64(n)
		if err != nil {
			return errors.Join(file.Truncate(header.Size), file.Close())
		}
	}
}

func identity(t *testing.T, dir string) *trust.Identity {
	t.Helper()
	files, err := durable.Open(filepath.Join(dir, "identity"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	id, err := trust.LoadIdentity(files)
	if err != nil || id == nil {
		t.Fatalf("identity in %s: %v, %v", dir, id, err)
	}
	return id
}

// TestSite serves the site from its stored data and holds the answers of the API against those of then.
func TestSite(t *testing.T) {
	dir := unpack(t)
	id := identity(t, filepath.Join(dir, "controller"))
	began := time.Now()
	config, err := control.Installed(id)
	if err != nil {
		t.Fatal(err)
	}
	config.Dir = filepath.Join(dir, "controller", "control")
	config.Addresses = []net.IP{net.IPv4(127, 0, 0, 1)}
	config.Now = func() time.Time { return stored.Add(time.Since(began)) }
	control, err := control.Open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- control.Run(ctx, listener) }()
	defer func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	ask := getter(t, dir, "https://"+listener.Addr().String())
	for _, path := range paths(t, ask) {
		answer := ask(path)
		golden := filepath.Join(
			"testdata",
			"api",
			strings.NewReplacer("/", "_", "?", "_").Replace(strings.TrimPrefix(path, "/v1/"))+".json",
		)
		if *rewrite {
			if err := os.WriteFile(golden, answer, 0o644); err != nil {
				t.Fatal(err)
			}
			continue
		}
		want, err := os.ReadFile(golden)
		if err != nil {
			t.Fatal(err)
		}
		for _, difference := range lost("", decode(t, want), decode(t, answer)) {
			t.Errorf("GET %s: %s", path, difference)
		}
	}
}

// getter returns a function that sends GET requests as the site's administrator.
func getter(t *testing.T, dir, base string) func(path string) []byte {
	site := operatorContext(t, filepath.Join(dir, "operator", "lab.json"))
	pair, err := tls.X509KeyPair([]byte(site.Certificate), []byte(site.Key))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(site.Root))
	config := &tls.Config{
		RootCAs:      roots,
		Certificates: []tls.Certificate{pair},
		ServerName:   client.ServerName,
		Time:         func() time.Time { return stored },
	}
	connection := &http.Client{Transport: &http.Transport{TLSClientConfig: config}}
	t.Cleanup(connection.CloseIdleConnections)
	return func(path string) []byte {
		t.Helper()
		answer, err := connection.Get(base + path)
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		body, err := io.ReadAll(answer.Body)
		if err != nil || answer.StatusCode != http.StatusOK {
			t.Fatalf("GET %s: %s, %v\n%s", path, answer.Status, err, body)
		}
		return body
	}
}

func operatorContext(t *testing.T, path string) *client.Context {
	t.Helper()
	b, err := os.ReadFile(path)
	out := &client.Context{}
	if err == nil {
		err = json.Unmarshal(b, out)
	}
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// paths are those that the API of then had for reading.
func paths(t *testing.T, ask func(string) []byte) []string {
	list := []string{"/v1/site", "/v1/hosts", "/v1/releases", "/v1/updates", "/v1/updates/latest", "/v1/audit"}
	var hosts api.List[api.Host]
	if err := json.Unmarshal(ask("/v1/hosts"), &hosts); err != nil {
		t.Fatal(err)
	}
	if len(hosts.Items) != 3 {
		t.Errorf("%d hosts, want 3", len(hosts.Items))
	}
	for _, h := range hosts.Items {
		list = append(list, "/v1/hosts/"+h.Name, "/v1/hosts/"+h.Name+"/inventory")
		if h.Phase == api.InService {
			list = append(list, "/v1/hosts/"+h.Name+"/config")
		}
	}
	return list
}

func decode(t *testing.T, b []byte) (v any) {
	t.Helper()
	if err := json.Unmarshal(b, &v); err != nil {
		t.Fatal(err)
	}
	return v
}

// lost lists what an answer of then said and that of now does not. More may be said now.
func lost(at string, then, now any) (out []string) {
	switch then := then.(type) {
	case map[string]any:
		fields, _ := now.(map[string]any)
		for name, value := range then {
			if name != "revision" { // grows with every start
				out = append(out, lost(at+"."+name, value, fields[name])...)
			}
		}
	case []any:
		items, _ := now.([]any)
		if len(items) < len(then) {
			return []string{fmt.Sprintf("%s has %d items, had %d", at, len(items), len(then))}
		}
		for i, value := range then {
			out = append(out, lost(fmt.Sprintf("%s[%d]", at, i), value, items[i])...)
		}
	default:
		if !reflect.DeepEqual(then, now) {
			out = append(out, fmt.Sprintf("%s is %v, was %v", at, now, then))
		}
	}
	return out
}

// TestDisk reads the slots of a worker's disk, and every block of the release that runs.
func TestDisk(t *testing.T) {
	dir := filepath.Join(unpack(t), "worker")
	device, closer, err := slot.OpenDevice(filepath.Join(dir, "disk"))
	if err != nil {
		t.Fatal(err)
	}
	defer closer.Close()
	disk := &slot.Disk{Device: device}
	slots, err := disk.Slots()
	if err != nil || len(slots) != 2 {
		t.Fatalf("slots: %+v, %v", slots, err)
	}
	state, err := durable.Open(filepath.Join(dir, "state"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	installed, err := slot.Records{Dir: state}.List()
	if err != nil || len(installed) != 2 {
		t.Fatalf("installed releases: %+v, %v", installed, err)
	}
	for _, i := range installed {
		at := slices.IndexFunc(slots, func(s slot.Slot) bool { return s.RootHash == i.RootHash })
		if at < 0 {
			t.Errorf("no slot holds %s %s", i.Name, i.Version)
			continue
		}
		if err := disk.Check(t.Context(), slots[at].ID, i.RootHash); err != nil {
			t.Errorf("%s %s: %v", i.Name, i.Version, err)
		}
	}
}

// TestDepot opens the site's depot and verifies each release.
func TestDepot(t *testing.T) {
	dir := filepath.Join(unpack(t), "controller")
	text, err := os.ReadFile(filepath.Join(dir, "release.pub"))
	if err != nil {
		t.Fatal(err)
	}
	trusted, err := release.ParseKeys(text)
	if err != nil {
		t.Fatal(err)
	}
	site, err := depot.Open(t.Context(), "oci:"+filepath.Join(dir, "control", "depot"), depot.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer site.Close()
	list, err := site.List(t.Context())
	if err != nil || len(list) != 2 {
		t.Fatalf("releases: %+v, %v", list, err)
	}
	for _, entry := range list {
		r, err := site.Get(t.Context(), string(entry.Digest))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := release.Verify(r.Bundle, release.Policy{Keys: trusted, Architecture: "amd64"}); err != nil {
			t.Errorf("%s %s: %v", r.Document.Name, r.Document.Version, err)
		}
	}
	problems, err := depot.Check(filepath.Join(dir, "control", "depot"), true)
	if err != nil || len(problems) > 0 {
		t.Errorf("depot: %v, %v", problems, err)
	}
}

// TestOperator opens what is on an operator's computer: keys that sign releases, a site with its root key, and a
// context.
func TestOperator(t *testing.T) {
	dir := filepath.Join(unpack(t), "operator")
	if _, err := keys.Open(filepath.Join(dir, "keys")); err != nil {
		t.Error(err)
	}
	text, err := os.ReadFile(filepath.Join(dir, "site", "site.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	site, err := trust.ParseSite(text)
	if err != nil {
		t.Fatal(err)
	}
	key, err := os.ReadFile(filepath.Join(dir, "site", "root.key"))
	if err != nil {
		t.Fatal(err)
	}
	root, err := trust.ParseKey(key)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := trust.OpenAuthority([]byte(site.Root), root); err != nil {
		t.Error(err)
	}
	harbour := operatorContext(t, filepath.Join(dir, "harbour.json"))
	if _, err := harbour.Client(); err != nil {
		t.Error(err)
	}
}

// TestLeases opens the leases of a boot server: an address that was given stays its machine's.
func TestLeases(t *testing.T) {
	medium, err := durable.Disk(filepath.Join(unpack(t), "leases"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	store, err := lease.Open(lease.Config{Medium: medium,
		Ranges: []lease.Range{{First: netip.MustParseAddr("10.77.0.100"), Last: netip.MustParseAddr("10.77.0.200")}}})
	if err != nil {
		t.Fatal(err)
	}
	given := netip.MustParseAddr("10.77.0.123")
	if l, ok := store.Holder(stored, given); !ok || l.Key != "52:54:00:00:00:01" {
		t.Errorf("%s belongs to %q, %v", given, l.Key, ok)
	}
}

// TestIdentities opens the identity of each host: nobody else's has a controller's authority.
func TestIdentities(t *testing.T) {
	dir := unpack(t)
	for name, controls := range map[string]bool{"controller": true, "worker": false} {
		id := identity(t, filepath.Join(dir, name))
		if (id.Authority != nil) != controls || id.Assignment.Site != "lab" {
			t.Errorf("%s: authority %v, site %q", name, id.Authority != nil, id.Assignment.Site)
		}
		if _, err := id.Request(); err != nil {
			t.Errorf("%s cannot ask for a new certificate: %v", name, err)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "worker", "identity", "authority.key")); !errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
}

// TestKubernetesLocks checks that the locks of recipes which include Kubernetes still build. The digests are those in
// the locks of release 0.3.
func TestKubernetesLocks(t *testing.T) {
	for name, want := range map[string]string{
		"kubernetes":      "sha256:2b972d843ce165b69ff3f3f414592116e56943be6ece89aa110d1f9376d87027",
		"kubernetes-ceph": "sha256:870e53316926c434706b147cfd201feae1ea6409d1e8e0feb8208c3554297b33",
		"all-in-one":      "sha256:619e541fe7b0bb0fbe2113b52c6b1150a36c919567b61ab7bc983bee138ccff9",
	} {
		all := func(string) bool { return true }
		r, err := recipe.Loader{Shipped: recipes.FS(), SkipOptional: all}.Load(recipe.Shipped + name)
		if err != nil {
			t.Fatal(err)
		}
		if got := string(r.RequirementsDigest()); got != want {
			t.Errorf("the requirements of %s have the digest %s, want %s", name, got, want)
		}
	}
}

// TestLock reads a recipe and its lock, which a build takes without resolving anew.
func TestLock(t *testing.T) {
	b := builder.Builder{Shipped: recipes.FS()}
	r, err := b.Load("testdata/recipe/gateway.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if l, err := b.ReadLock(r); err != nil || len(l.Groups) == 0 {
		t.Errorf("lock: %+v, %v", l, err)
	}
}
