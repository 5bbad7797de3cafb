package builder

import (
	"bytes"
	"debug/pe"
	"reflect"
	"testing"
	"testing/fstest"

	"roost/builder/recipe"
	"roost/images/keys"
)

func TestSignAddons(t *testing.T) {
	r, err := recipe.Loader{FS: fstest.MapFS{
		"part.yaml": {Data: []byte(`kernel: {addons: [{name: z, arguments: [old]}, {name: gone, arguments: [ro]}]}`)},
		"top.yaml": {Data: []byte(`{include: [part.yaml], name: edge, version: "1", architecture: amd64,
  base: {suites: [{name: trixie, components: [main]}]}, kernel: {addons: [
  {name: z, arguments: [iommu=pt, nosmt]}, {name: gone, arguments: []}, {name: a, arguments: [quiet]}]}}`)},
	}}.Load("top.yaml")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir() + "/keys"
	if err := keys.Init(dir, "Test"); err != nil {
		t.Fatal(err)
	}
	set, err := keys.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	addons, err := signAddons(r, set)
	if err != nil || !reflect.DeepEqual(addons.Names(), []string{"a", "z"}) {
		t.Fatal(addons.Names(), err)
	}
	if again, err := signAddons(r, set); err != nil || !reflect.DeepEqual(again, addons) {
		t.Errorf("a second build differs: %v", err)
	}
	file, err := pe.NewFile(bytes.NewReader(addons[1].File))
	if err != nil {
		t.Fatal(err)
	}
	section := file.Section(".cmdline")
	line := addons[1].File[section.Offset:][:section.VirtualSize]
	_, cert := set.SecureBootDB()
	if err := verifyAddons(addons, cert); err != nil || string(line) != "iommu=pt nosmt" {
		t.Errorf("%q, %v", line, err)
	}
	line[0]++
	if verifyAddons(addons, cert) == nil {
		t.Error("the signature does not cover the arguments")
	}
}
