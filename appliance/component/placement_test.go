package component

import (
	"errors"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

func TestFailoverInterruptsOnlyHostsWithRoles(t *testing.T) {
	before := api.FirstPlacement("a", "a", []string{"https://10.0.0.1:7443"})
	after := before.Clone()
	after.Revision = 2
	after.Active = "b"
	for host, want := range map[string]bool{"a": true, "worker": false} {
		a := &Agent{ID: host}
		_, wake := a.current()
		a.Place(before, after)
		if _, next := a.current(); (next != wake) != want {
			t.Errorf("host %s: interrupted is not %t", host, want)
		}
	}
}

func TestUnknownPlacementUninstallsNothing(t *testing.T) {
	m := &machine{facts: map[string]bool{}}
	f := &fake{machine: m}
	a := &Agent{Components: []Component{f}, Image: []string{"fake"}, Now: time.Now, Log: discard()}
	a.AwaitPlacement(errors.New("damaged"))
	if err := a.Ensure(t.Context(), f, &spec.Config{}); err != nil || m.facts["left"] {
		t.Fatalf("the component was uninstalled: %v", err)
	}
	a.Place(&api.Placement{}, &api.Placement{})
	if err := a.Ensure(t.Context(), f, &spec.Config{}); err != nil || !m.facts["left"] {
		t.Errorf("the steps do not resume: %v", err)
	}
}
