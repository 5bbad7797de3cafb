package fault

import (
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/test/scenario"
)

// TestInvalidConfigurations raises alarms for values that an earlier release stored, and clears them.
func TestInvalidConfigurations(t *testing.T) {
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "one"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	find := func(keys []string, addresses map[string]string) (found []string) {
		_, err := s.Update(t.Context(), func(tx *store.Tx) error {
			store.Sites().Put(tx, &api.Site{Schema: 1, Name: "lab"})
			config := &spec.SiteConfig{Shared: spec.Shared{AuthorizedKeys: keys}}
			store.SiteRevisions().Put(tx, &spec.SiteRevision{Revision: 1, Config: config})
			for id, address := range addresses {
				store.Hosts().Put(tx, &api.Host{Schema: 1, ID: id, Name: id, Phase: api.InService})
				store.Configs().PutAs(tx, id, &spec.Config{
					Hostname: id, Interfaces: []spec.Interface{{Addresses: []string{address}}},
					Shared: spec.Shared{AuthorizedKeys: keys},
				})
			}
			return nil
		})
		facts := &Facts{}
		if err == nil {
			err = s.View(t.Context(), func(tx *store.Tx) error { facts.read(tx, nil); return nil })
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, conditions := range facts.Conditions() {
			for _, c := range conditions {
				if strings.HasSuffix(c.Kind, "-configuration-invalid") {
					scenario.SawAlarm(t, c.Kind)
					found = append(found, c.Next+": "+c.Text)
				}
			}
		}
		slices.Sort(found)
		return found
	}
	got := find([]string{"ssh-ed25519 AAAA ann"},
		map[string]string{"a": "10.0.0.2/24", "b": "10.0.0.2/24", "c": "10.0.0.255/24", "d": "10.0.0.4/24"})
	if want := []string{
		"roost host config a --edit: a: address 10.0.0.2 is configured on a and b",
		"roost host config b --edit: b: address 10.0.0.2 is configured on a and b",
		"roost host config c --edit: c: cannot use address 10.0.0.255/24",
		`roost site config --edit: the site's configuration: cannot use SSH key "ssh-ed25519 AAAA ann"`,
	}; !slices.EqualFunc(got, want, strings.HasPrefix) {
		t.Errorf("got %q, want %q", got, want)
	}
	corrected := map[string]string{"a": "10.0.0.2/24", "b": "10.0.0.3/24", "c": "10.0.0.5/24", "d": "10.0.0.4/24"}
	if got := find(nil, corrected); got != nil {
		t.Errorf("after the corrections: %q", got)
	}
}
