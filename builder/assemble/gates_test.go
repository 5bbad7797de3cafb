package assemble

import (
	"slices"
	"testing"
	"testing/fstest"

	"roost/builder/recipe"
)

// TestGateWarnings checks that only gates whose unit cannot exist cause a warning, also if the tree is cached.
func TestGateWarnings(t *testing.T) {
	r, err := recipe.Loader{FS: fstest.MapFS{"shop.yaml": {Data: []byte(`name: small
version: "1.0"
base: {suites: [{name: trixie, components: [main]}]}
architecture: amd64
gates:
  - {name: typo, kind: unit, unit: shop-snyc.service}
  - {name: absent, kind: unit, unit: ceph-mon@a.service}
  - {name: present, kind: unit, unit: shop-sync.service}
  - {name: instance, kind: unit, unit: tick@one.service}
  - {name: written, kind: unit, unit: kubelet.service}
  - {name: generated, kind: unit, unit: var.mount}
  - {name: units, kind: units}
component: {name: kubernetes}
`)}}}.Load("shop.yaml")
	if err != nil {
		t.Fatal(err)
	}
	b := newBench(t).group("base", aliases, pkg{name: "s", files: []tarFile{
		text("./usr/lib/systemd/system/shop-sync.service", "[Service]\n"),
		text("./usr/lib/systemd/system/tick@.service", "[Service]\n"),
	}})
	b.config.Recipe = r
	want := []string{
		`shop.yaml:6:5: health gate typo will fail, because the image has no unit shop-snyc.service: ` +
			`did you mean "shop-sync.service"?`,
		"shop.yaml:7:5: health gate absent will fail, because the image has no unit ceph-mon@a.service: " +
			"correct the name, or add the unit under units.define",
	}
	for range 2 {
		if got := b.build().Warnings; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
