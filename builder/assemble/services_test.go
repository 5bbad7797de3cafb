package assemble

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"roost/builder/recipe"
	"roost/builder/tree"
)

func TestServiceGroups(t *testing.T) {
	d := tree.Tree{}.Draft()
	for _, at := range []string{"/a.service", "/t@.service", "/on.service", "/x.target.wants/on.service"} {
		if err := putLink(d, localUnits+at, "/unit"); err != nil {
			t.Fatal(err)
		}
	}
	image, err := d.Tree()
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		"[a.service, t@1.service]": "<nil>",
		"[b.service]":              "no such unit",
		"[on.service]":             "it is enabled",
		"[a.service]}, {name: h, units: [a.service]":       "already in service group g",
		"[a.service], checks: [{unit: b.service, tcp: 1}]": "not its unit",
		"[a.service], checks: [{unit: a.service}]":         "exactly one",
		"[a.service], data: {path: /var/lib}":              "overlaps",
		"[a.service], timeouts: {stop: 5}":                 "not a valid duration",
	} {
		file := "{name: a, version: '1', architecture: amd64, base: {suites: [{name: trixie, components: [main]}]}, " +
			"services: [{name: g, units: " + text + "}]}"
		r, err := recipe.Loader{FS: fstest.MapFS{"a.yaml": {Data: []byte(file)}}}.Load("a.yaml")
		if err == nil {
			err = checkServices(r, image)
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}
