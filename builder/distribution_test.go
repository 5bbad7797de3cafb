package builder_test

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"roost/builder/deb/debtest"
)

// ubuntu gives the world an archive of the shape of Ubuntu 24.04: a kernel whose drivers are in a package that only
// the metapackage depends on, a newer kernel for other hardware, and a security suite in the same archive.
func (w *world) ubuntu(t *testing.T) {
	t.Helper()
	const modules = "usr/lib/modules/6.8.0-31-generic/"
	control := func(name, depends string) string {
		return "Package: " + name + "\nVersion: 6.8.0-31.31\nArchitecture: amd64\nDepends: " + depends
	}
	w.suite.Codename = "noble"
	w.offer(t, slices.DeleteFunc(w.suite.Packages, func(p debtest.Package) bool {
		return strings.HasPrefix(p.Field("Package"), "linux-")
	}))
	security := debtest.Suite{Codename: "noble-security", Date: w.suite.Date, Keys: w.suite.Keys}
	security.Packages = []debtest.Package{
		{Control: control("linux-image-generic",
			"linux-image-6.8.0-31-generic, linux-modules-extra-6.8.0-31-generic, linux-firmware")},
		{Control: control("linux-image-6.8.0-31-generic", "linux-modules-6.8.0-31-generic"),
			Files: []debtest.File{{Name: "boot/vmlinuz-6.8.0-31-generic", Body: strings.Repeat("MZkern", 9000)}}},
		{Control: control("linux-modules-6.8.0-31-generic", "base-files"),
			Files: []debtest.File{{Name: modules + "modules.order"}, {Name: modules + "modules.builtin"}}},
		{Control: control("linux-modules-extra-6.8.0-31-generic", "linux-modules-6.8.0-31-generic")},
		{Control: control("linux-image-6.14.0-35-generic", "base-files")},
		{Control: control("linux-firmware", "base-files")},
	}
	maps.Copy(w.files, security.Files(t))
	text := strings.Replace(worldRecipe, "suites: [{name: trixie, components: [main]}]", "distribution: ubuntu, "+
		"suites: [{name: noble, components: [main]}, {name: noble-security, components: [main]}]", 1)
	if err := os.WriteFile(w.recipe(), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestUbuntu(t *testing.T) {
	w := newWorld(t)
	w.ubuntu(t)
	if _, err := w.shop(t, t.TempDir()).Lock(t.Context(), w.recipe(), false); err == nil {
		t.Error("a key of Debian verified Ubuntu's archive")
	}
	w.distribution = "ubuntu"
	shop := w.shop(t, t.TempDir())
	changes, err := shop.Lock(t.Context(), w.recipe(), false)
	if err != nil {
		t.Fatal(err)
	}
	var kernel []string
	for _, c := range changes {
		if strings.HasPrefix(c.Name, "linux-") {
			kernel = append(kernel, strings.TrimSuffix(c.Name, "-6.8.0-31-generic"))
		}
	}
	if want := []string{"linux-image", "linux-modules", "linux-modules-extra"}; !slices.Equal(kernel, want) {
		t.Errorf("locked %v, want %v", kernel, want)
	}
	built, err := shop.Build(t.Context(), w.order(""))
	if err != nil {
		t.Fatal(err)
	}
	if built.Contents.Experimental != "Ubuntu" {
		t.Errorf("the release is not marked as experimental: %q", built.Contents.Experimental)
	}
	sbom, err := os.ReadFile(built.Artifacts.SBOM.Path)
	if err != nil || !strings.Contains(string(sbom), "pkg:deb/ubuntu/tools@1") {
		t.Errorf("the SBOM does not attribute tools to Ubuntu: %v", err)
	}
}
