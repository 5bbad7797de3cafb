package recipes_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"

	"roost/builder/deb"
	"roost/builder/distribution"
	"roost/builder/recipe"
	"roost/recipes"
)

// TestSuites composes edge with the parts of other suites and distributions, and with the usual mistakes.
func TestSuites(t *testing.T) {
	for _, test := range []struct{ part, own, want string }{
		{"backports-kernel", "", "debian trixie trixie-updates trixie-security trixie-backports []"},
		{"debian-14", "", "debian forky []"},
		{"debian-14", "base: {suites: [{name: sid, components: [main]}]}", "debian forky sid []"},
		{"ubuntu-24.04", "", "ubuntu noble noble-updates noble-security [roost:parts/ubuntu-24.04.yaml:3:17: Ubuntu is exp"},
		{"slim", "base: {distribution: ubuntu}", "trixie is a suite of Debian in a recipe for Ubuntu"},
		{"ubuntu-24.04", "kernel: {flavour: cloud}", "Ubuntu has no cloud kernel"},
		{"slim", "base: {suites: [{name: trixie, components: [universe]}]}", "Debian has no component universe"},
	} {
		text := fmt.Sprintf("include: [roost:edge.yaml, roost:parts/%s.yaml]\n%s\n", test.part, test.own)
		files := fstest.MapFS{"mine.yaml": {Data: []byte(text)}}
		r, err := recipe.Loader{FS: files, Shipped: recipes.FS()}.Load("mine.yaml")
		got := fmt.Sprint(err)
		if err == nil {
			got = r.Base.Distribution
			for _, s := range r.Base.Suites {
				got += " " + s.Name
			}
			got += " " + fmt.Sprint(r.Warnings())
		}
		if !strings.Contains(got, test.want) {
			t.Errorf("%s: got %s\nwant %s", text, got, test.want)
		}
	}
}

// TestPlatformOrder includes the parts for platforms where a later file would undo them.
func TestPlatformOrder(t *testing.T) {
	const reorder = ": move it to the end of the include list"
	for _, test := range []struct{ includes, own, want string }{
		{"roost:parts/debian-14.yaml, roost:edge.yaml", "", "mine.yaml:1:11: roost:parts/debian-14.yaml selects " +
			"forky, but roost:parts/base.yaml is read after it and adds trixie" + reorder},
		{"roost:parts/ubuntu-24.04.yaml, roost:edge.yaml", "", "adds trixie" + reorder},
		{"roost:parts/arm64.yaml, roost:edge.yaml", "", "roost:edge.yaml is read after it and selects amd64" + reorder},
		{"roost:edge.yaml, roost:parts/arm64.yaml", "architecture: amd64", "the key architecture from mine.yaml"},
		{"roost:edge.yaml, roost:parts/debian-14.yaml, roost:parts/backports-kernel.yaml", "", "only one of them"},
		{"roost:edge.yaml, roost:parts/debian-14.yaml, roost:parts/gpu.yaml", "", "adds trixie" + reorder},
		{"roost:edge.yaml, roost:parts/arm64.yaml, roost:parts/debian-14.yaml", "architecture: arm64", "<nil>"},
		{"roost:edge.yaml, roost:parts/debian-14.yaml, firmware.yaml", "", "<nil>"},
		{"arm.yaml, firmware.yaml, roost:edge.yaml", "", "<nil>"}, // as in earlier releases
	} {
		files := fstest.MapFS{
			"mine.yaml":     {Data: fmt.Appendf(nil, "include: [%s]\n%s\n", test.includes, test.own)},
			"arm.yaml":      {Data: []byte("architecture: arm64\n")},
			"firmware.yaml": {Data: []byte("base: {suites: [{name: forky, components: [main, non-free-firmware]}]}\n")},
		}
		_, err := recipe.Loader{FS: files, Shipped: recipes.FS()}.Load("mine.yaml")
		if got := fmt.Sprint(err); !strings.HasSuffix(got, test.want) || strings.Contains(got, "\n") {
			t.Errorf("%s: got %s\nwant %s", test.includes, got, test.want)
		}
	}
}

func TestEachDistributionHasKeys(t *testing.T) {
	for _, name := range distribution.Names() {
		files, err := fs.Glob(recipes.FS(), "keys/"+name+"-*")
		if len(files) == 0 {
			t.Errorf("%s has no keys: %v", name, err)
		}
		for _, file := range files {
			text, err := fs.ReadFile(recipes.FS(), file)
			if err == nil {
				_, err = deb.ReadKeyring(bytes.NewReader(text))
			}
			if err != nil {
				t.Errorf("%s: %v", file, err)
			}
		}
	}
}
