package builder_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/authn"

	"roost/builder"
	"roost/images"
	"roost/images/depot"
	"roost/images/depot/depottest"
)

// TestDepots builds into each kind of depot, twice: a registry asks for the password of docker login, and an archive
// is written anew. What cannot be published to is refused before anything is built.
func TestDepots(t *testing.T) {
	w := newWorld(t)
	shop := w.shop(t, t.TempDir())
	if _, err := shop.Lock(t.Context(), w.recipe(), false); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(w.dir, "new", "small.roost")
	for _, ref := range []string{filepath.Join(w.dir, "depot"), "archive:" + file, "docker://" +
		depottest.Locked(t) + "/os/small"} {
		for range 2 {
			built, err := shop.Build(t.Context(), w.order(ref))
			if err != nil {
				t.Fatalf("to %s: %v", ref, err)
			}
			d, err := depot.Open(t.Context(), ref, depot.Options{Keychain: authn.DefaultKeychain})
			if err != nil {
				t.Fatal(err)
			}
			r, err := d.Get(t.Context(), "")
			if err != nil || r.Manifest.Digest != built.Digest || len(r.Bundle.Signatures) != 1 {
				t.Errorf("in %s: %v, built %s", ref, err, built.Digest)
			}
			if err := d.Close(); err != nil {
				t.Error(err)
			}
		}
	}
	if left, err := os.ReadDir(filepath.Dir(file)); err != nil || len(left) != 1 {
		t.Errorf("beside the archive: %v, %v", left, err)
	}
	shop.Watch = func(e builder.Event) { t.Errorf("worked on %s", e.Stage) }
	for ref, want := range map[string]string{file: "use archive:FILE", "archive:" +
		w.dir: "use oci:" + w.dir, "depot:small": "want oci:DIR",
		"/proc/none/depot": "cannot publish to /proc/none/depot: "} {
		if _, err := shop.Build(t.Context(), w.order(ref)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("to %s: %v, want %q", ref, err, want)
		}
	}
}

// TestDamagedCache flips a bit of a root image that the cache holds: it is published nowhere, and the next build makes
// it anew.
func TestDamagedCache(t *testing.T) {
	w := newWorld(t)
	shop := w.shop(t, t.TempDir())
	if _, err := shop.Lock(t.Context(), w.recipe(), false); err != nil {
		t.Fatal(err)
	}
	first, err := shop.Build(t.Context(), w.order(filepath.Join(w.dir, "one")))
	if err != nil {
		t.Fatal(err)
	}
	root := first.Artifacts.RootZstd.Path
	b, err := os.ReadFile(root)
	if err != nil {
		t.Fatal(err)
	}
	b[len(b)/2] ^= 1
	if err := os.WriteFile(root, b, 0o644); err != nil {
		t.Fatal(err)
	}
	other := w.order(filepath.Join(w.dir, "two"))
	if _, err := shop.Build(t.Context(), other); err == nil || !strings.Contains(err.Error(), "build again") {
		t.Errorf("with a damaged root image: %v", err)
	}
	second, err := shop.Build(t.Context(), other)
	if err != nil || second.Digest != first.Digest {
		t.Errorf("built again: %v, %v, want %s", err, second, first.Digest)
	}
}

// TestDamagedLoaderIsNotSigned covers a build that finds the root image in the cache, and so does not read its files.
func TestDamagedLoaderIsNotSigned(t *testing.T) {
	w := newWorld(t)
	cache := t.TempDir()
	b := w.shop(t, cache)
	request := w.order(filepath.Join(w.dir, "depot"))
	if _, err := b.Lock(t.Context(), w.recipe(), false); err != nil {
		t.Fatal(err)
	}
	if _, err := b.Build(t.Context(), request); err != nil {
		t.Fatal(err)
	}
	loader := []byte(fromHost(t, "/usr/lib/systemd/boot/efi/systemd-bootx64.efi", 0).Body)
	digits := images.DigestOf(loader).Hex()
	loader[len(loader)/2] ^= 1
	if err := os.WriteFile(filepath.Join(cache, "trees", "blobs", digits[:2], digits[2:]), loader, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := b.Build(t.Context(), request); err == nil || !strings.Contains(err.Error(), "was damaged") {
		t.Errorf("with a damaged loader: %v", err)
	}
}

// TestReplacedVersion checks that a build warns only if it replaces a different release of the same version.
func TestReplacedVersion(t *testing.T) {
	w := newWorld(t)
	shop := w.shop(t, t.TempDir())
	if _, err := shop.Lock(t.Context(), w.recipe(), false); err != nil {
		t.Fatal(err)
	}
	var warnings []string
	shop.Watch = func(e builder.Event) {
		if e.Warning && strings.Contains(e.Text, "replaced a different build") {
			warnings = append(warnings, e.Text)
		}
	}
	build := func() string {
		built, err := shop.Build(t.Context(), w.order(filepath.Join(w.dir, "depot")))
		if err != nil {
			t.Fatal(err)
		}
		return string(built.Digest)
	}
	first := build()
	build()
	if len(warnings) > 0 {
		t.Errorf("an identical build warns: %q", warnings)
	}
	text, err := os.ReadFile(w.recipe())
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(w.recipe(), append(text, "needs: {memory: 3GiB}\n"...), 0o644); err != nil {
		t.Fatal(err)
	}
	build()
	if len(warnings) != 1 || !strings.Contains(warnings[0], first) {
		t.Errorf("got %q, want one warning with %s", warnings, first)
	}
}
