package kubernetes

import (
	"slices"
	"testing"

	"roost/appliance/spec"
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
