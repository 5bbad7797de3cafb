package kubernetes

import (
	"reflect"
	"slices"
	"testing"

	"roost/appliance/component"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// TestFormerDefaultsRestartNothing writes the meanings of an old cluster's absent settings out.
func TestFormerDefaultsRestartNothing(t *testing.T) {
	h, _ := newHost(t) // it has no markers yet
	absent, err := h.plan(wanted())
	if err != nil {
		t.Fatal(err)
	}
	former := formerDefaults(func(string) bool { return false })
	explicit, err := h.plan(configured(former))
	if err != nil || !slices.Equal(absent.files(), explicit.files()) || former.PodSecurity != spec.Privileged {
		t.Errorf("the files differ with %+v: %v", former, err)
	}
}

// TestFormerDefaultsOfSite reads the markers of a cluster that does not exist yet, and of ever older ones.
func TestFormerDefaultsOfSite(t *testing.T) {
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "one"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	secrets := component.Secrets{}
	if _, err := (Authority{}).EnsureSecrets(secrets, testSite(), noon()); err != nil {
		t.Fatal(err)
	}
	third := spec.Kubernetes{ProtectHosts: new(false), StrictIngress: new(false), NodePortAddresses: "primary"}
	second := third
	second.PodSecurity = spec.Privileged
	for i, step := range []struct {
		without string
		want    spec.Kubernetes
	}{{}, {}, {protectionMarker, third}, {securityMarker, second}} {
		delete(secrets, step.without)
		if _, err := s.Update(t.Context(), func(tx *store.Tx) error {
			if i > 0 {
				store.TableOf[component.Secrets]("secret").PutAs(tx, name, &secrets)
			}
			if got := FormerDefaults(tx); !reflect.DeepEqual(got, step.want) {
				t.Errorf("step %d: got %+v", i, got)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
}
