package builder_test

import (
	"bytes"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/builder"
	"roost/builder/deb/debtest"
	"roost/builder/lock"
	"roost/images"
)

// vendor is the web server of a company that has an archive, and a driver beside it.
type vendor struct {
	*httptest.Server
	key *debtest.Key

	mu    sync.Mutex
	files map[string][]byte
}

func newVendor(t *testing.T) *vendor {
	t.Helper()
	v := &vendor{
		key:   debtest.NewKey(t, "vendor", time.Now().AddDate(-1, 0, 0), 2*365*24*time.Hour),
		files: map[string][]byte{},
	}
	suite := debtest.Suite{
		Codename: "stable",
		Date:     time.Now().Add(-2 * time.Hour),
		Keys:     []*debtest.Key{v.key},
		Packages: []debtest.Package{
			vendorPackage("agent", "1.2", "Depends: tools"),
			vendorPackage("tools", "99", ""), // Debian's in the recipe: the archive has a lower priority
		},
	}
	for name, content := range suite.Files(t) {
		v.files["/debian/"+name] = content
	}
	v.files["/driver.deb"] = vendorPackage("driver", "550", "Depends: agent (>= 1)").Build(t)
	v.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		v.mu.Lock()
		content, ok := v.files[r.URL.Path]
		v.mu.Unlock()
		if !ok {
			http.NotFound(w, r)
			return
		}
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(content))
	}))
	t.Cleanup(v.Close)
	return v
}

func (v *vendor) set(name string, content []byte) {
	v.mu.Lock()
	defer v.mu.Unlock()
	files := maps.Clone(v.files)
	files[name] = content
	v.files = files
}

func vendorPackage(name, version, fields string) debtest.Package {
	return debtest.Package{
		Control: strings.TrimSpace("Package: " + name + "\nVersion: " + version + "\nArchitecture: amd64\n" + fields),
		Files:   []debtest.File{{Name: "opt/" + name + "/version", Body: version}},
	}
}

// recipe writes a recipe that has packages of the vendor's archive, of a URL and of a file.
func (v *vendor) recipe(t *testing.T, w *world) {
	t.Helper()
	driver := images.DigestOf(v.files["/driver.deb"]).Hex()
	text := strings.Replace(worldRecipe, "packages: [", `archives:
  - name: vendor
    url: `+v.URL+`/debian
    suite: stable
    components: [main]
    signedBy: vendor.gpg
    priority: 400
packages:
  - {name: driver, deb: "`+v.URL+`/driver.deb", sha256: `+driver+`}
  - {name: own, deb: own_1.deb}
  - {name: plain, deb: own_2.deb}
  - `, 1)
	text = strings.Replace(
		text,
		"base-files, tools, systemd-boot-efi]",
		"base-files\n  - tools\n  - systemd-boot-efi",
		1,
	)
	for name, content := range map[string][]byte{
		"small.yaml": []byte(text), "vendor.gpg": v.key.Public(t),
		"own_1.deb": vendorPackage("own", "1", "").Build(t), "own_2.deb": vendorPackage("plain", "1", "").Build(t),
	} {
		if err := os.WriteFile(filepath.Join(w.dir, name), content, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// TestVendorPackages builds an image with packages that are not Debian's. Its papers say where they come from, and
// another computer makes the same of the lock, though the vendor's archive has moved on.
func TestVendorPackages(t *testing.T) {
	w := newWorld(t)
	v := newVendor(t)
	v.recipe(t, w)
	shop := w.shop(t, t.TempDir())
	if _, err := shop.Lock(t.Context(), w.recipe(), false); err != nil {
		t.Fatal(err)
	}
	first, err := shop.Build(t.Context(), w.order(filepath.Join(t.TempDir(), "depot")))
	if err != nil {
		t.Fatal(err)
	}
	sbom, err := os.ReadFile(first.Artifacts.SBOM.Path)
	if err != nil {
		t.Fatal(err)
	}
	provenance, err := os.ReadFile(first.Artifacts.Provenance.Path)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"pkg:deb/vendor/agent@1.2?arch=amd64&repository_url=", "pkg:deb/debian/tools@1?arch=amd64",
		"pkg:generic/driver@550?checksum=sha256%3A", "pkg:generic/own@1?checksum=sha256%3A",
	} {
		for name, paper := range map[string][]byte{"SBOM": sbom, "provenance": provenance} {
			if !strings.Contains(strings.ReplaceAll(string(paper), `\u0026`, "&"), want) {
				t.Errorf("the %s does not name %s", name, want)
			}
		}
	}
	for _, want := range []string{
		v.URL + "/debian/pool/main/agent/agent_1.2_amd64.deb", v.URL + "/driver.deb", "./opt/own/version",
	} {
		if !bytes.Contains(sbom, []byte(`"`+want+`"`)) {
			t.Errorf("the SBOM does not name %s", want)
		}
	}

	for name := range v.files {
		if strings.Contains(name, "/dists/") {
			v.set(name, []byte("another state"))
		}
	}
	second, err := w.shop(t, t.TempDir()).Build(t.Context(), w.order(filepath.Join(t.TempDir(), "depot")))
	if err != nil {
		t.Fatal(err)
	}
	if second.Digest != first.Digest {
		t.Errorf("from the lock alone it is %s, before %s", second.Digest, first.Digest)
	}
	shop.Offline = true
	if changes, err := shop.Lock(t.Context(), w.recipe(), true); err != nil || len(changes) > 0 {
		t.Errorf("offline the lock changes by %v, %v", changes, err)
	}
}

// TestVendorChanges says what has changed when a package is no longer the one that was locked.
func TestVendorChanges(t *testing.T) {
	w := newWorld(t)
	v := newVendor(t)
	v.recipe(t, w)
	shop := w.shop(t, t.TempDir())
	relock := func() error { _, err := shop.Lock(t.Context(), w.recipe(), false); return err }
	build := func() error {
		_, err := w.shop(t, t.TempDir()).Build(t.Context(), w.order(""))
		return err
	}
	expect := func(what string, err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", what, err, want)
		}
	}
	if err := relock(); err != nil {
		t.Fatal(err)
	}
	own := filepath.Join(w.dir, "own_1.deb")
	if err := os.WriteFile(own, vendorPackage("own", "2", "").Build(t), 0o644); err != nil {
		t.Fatal(err)
	}
	expect("a file changed", build(), "the lock is older than the recipe")
	if err := relock(); err != nil {
		t.Fatal(err)
	}
	good := v.files["/driver.deb"]
	v.set("/driver.deb", vendorPackage("driver", "551", "Depends: agent (>= 1)").Build(t))
	expect("the vendor replaced a file", build(), "its vendor has replaced the file that was locked")
	shop = w.shop(t, t.TempDir())
	if err := os.Remove(builder.LockPath(w.recipe())); err != nil {
		t.Fatal(err)
	}
	expect("locked anew", relock(), "the recipe expects "+images.DigestOf(good).Hex())
	v.set("/driver.deb", good)

	if err := os.WriteFile(own, vendorPackage("another", "2", "").Build(t), 0o644); err != nil {
		t.Fatal(err)
	}
	expect(
		"another package",
		relock(),
		`small.yaml:14:5: cannot use package own from own_1.deb: it is package another: write "name: another"`,
	)
	if err := os.WriteFile(own, []byte("no package"), 0o644); err != nil {
		t.Fatal(err)
	}
	expect("no package", relock(), "cannot read .deb")
	if err := os.WriteFile(filepath.Join(w.dir, "vendor.gpg"), []byte("no key"), 0o644); err != nil {
		t.Fatal(err)
	}
	expect("no key", relock(), "small.yaml:6:5: cannot use the key of archive vendor")
}

// TestVendorURL locks a package of which the recipe states no digest: it stays the one that was locked until an
// update.
func TestVendorURL(t *testing.T) {
	w := newWorld(t)
	v := newVendor(t)
	v.recipe(t, w)
	first := w.shop(t, t.TempDir())
	r, err := first.Load(w.recipe())
	if err != nil {
		t.Fatal(err)
	}
	for i := range r.Packages {
		if r.Packages[i].Name == "driver" {
			r.Packages[i].SHA256 = ""
		}
	}
	resolve := func(shop *builder.Builder, keep *lock.Lock, want string) *lock.Lock {
		t.Helper()
		l, err := shop.Resolve(t.Context(), r, keep)
		if err != nil {
			t.Fatal(err)
		}
		for p := range l.Packages() {
			if p.Name == "driver" && string(p.Version) != want {
				t.Errorf("locked is driver %s, want %s", p.Version, want)
			}
		}
		return l
	}
	old := resolve(first, nil, "550")
	v.set("/driver.deb", vendorPackage("driver", "551", "").Build(t))
	resolve(first, old, "550")
	second := w.shop(t, t.TempDir())
	_, err = second.Resolve(t.Context(), r, old)
	if err == nil || !strings.Contains(err.Error(), "roost lock --update to accept the new one") {
		t.Errorf("where the old one is nowhere: %v", err)
	}
	resolve(second, nil, "551")
}
