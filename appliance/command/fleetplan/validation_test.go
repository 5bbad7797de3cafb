package fleetplan

import (
	"errors"
	"reflect"
	"testing"

	"roost/appliance/fleet"
	"roost/appliance/spec"
	"roost/appliance/spec/patch"
)

// TestPatched: a site is asked about the configuration that it would make of the order.
func TestPatched(t *testing.T) {
	for _, present := range []string{"", "old"} {
		for _, text := range []string{
			`{}`, `{"ntp": ["a.example"]}`, `{"certificateAuthorities": "new", "dns": null}`,
			`{"certificateAuthorities": ""}`, `{"certificateAuthorities": null}`,
		} {
			have := &spec.SiteConfig{Schema: 1, Revision: 7}
			have.CertificateAuthorities = present
			files, badFiles := patch.Parse([]byte(text))
			got, badGot := patched(have, files)
			want, badWant := fleet.Patched(have, []byte(text))
			if err := errors.Join(badFiles, badGot, badWant); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s over %q: got %+v, want %+v: %v", text, present, got, want, err)
			}
		}
	}
}
