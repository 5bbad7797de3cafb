package software

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/images"
)

// fakeSystem answers gates as told.
type fakeSystem struct {
	states map[string]string
	failed []string
	exit   error
	asked  int
}

func (s *fakeSystem) UnitState(_ context.Context, unit string) (string, error) {
	s.asked++
	return s.states[unit], nil
}

func (s *fakeSystem) UnitExists(_ context.Context, unit string) (bool, error) {
	return unit != "typo.service", nil
}

func (s *fakeSystem) FailedUnits(context.Context) ([]string, error) { return s.failed, nil }

func (s *fakeSystem) RunConfined(context.Context, string, []string, time.Duration) error {
	return s.exit
}

func TestGates(t *testing.T) {
	system := &fakeSystem{states: map[string]string{"ssh.service": "active", "web.service": "activating"}}
	site := errors.New("no answer")
	g := &Gates{System: system, Controller: func(context.Context) error { return site }}
	list := []images.Gate{
		{Name: "ssh", Kind: "unit", Unit: "ssh.service"}, {Name: "web", Kind: "unit", Unit: "web.service"},
		{Name: "units", Kind: "units"},
		{Name: "site", Kind: "controller"}, {Name: "check", Kind: "program", Exec: []string{"/bin/true"}},
		{Name: "later", Kind: "moon"},
	}
	outcome := func() string {
		var out []string
		for _, r := range g.Check(t.Context(), list) {
			if !r.Passed {
				out = append(out, r.Name+": "+r.Output)
			}
		}
		return strings.Join(out, "; ")
	}
	if got, want := outcome(), `web: web.service is activating; site: no answer; later: gate kind "moon" is unknown to this release`; got != want {
		t.Errorf("got %s", got)
	}
	system.failed = []string{"a.service", "b.mount"}
	system.exit = errors.New("exit 1")
	site = nil
	if got := outcome(); !strings.Contains(got, "units: failed: a.service, b.mount; check: exit 1") ||
		strings.Contains(got, "site:") {
		t.Errorf("got %s", got)
	}
}

func TestGateOfMissingUnit(t *testing.T) {
	g := &Gates{System: &fakeSystem{states: map[string]string{"typo.service": "inactive", "web.service": "inactive"}}}
	for unit, want := range map[string]string{"typo.service": " does not exist", "web.service": " is inactive"} {
		got := g.Check(t.Context(), []images.Gate{{Name: "g", Kind: "unit", Unit: unit}})[0]
		if got.Passed || got.Output != unit+want {
			t.Errorf("got %+v, want %q", got, unit+want)
		}
	}
}

func TestHealthIsFresh(t *testing.T) {
	system := &fakeSystem{states: map[string]string{"ssh.service": "active"}}
	g := &Gates{System: system}
	list := []images.Gate{{Name: "ssh", Kind: "unit", Unit: "ssh.service"}}
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, step := range []struct {
		state   string
		pause   time.Duration
		healthy bool
		asked   int
	}{
		{"active", 0, true, 1},
		{"failed", 5 * time.Second, true, 1}, // a good answer stands for a while
		{"failed", 20 * time.Second, false, 2},
		{"active", time.Second, true, 3}, // a bad one does not
	} {
		now = now.Add(step.pause)
		system.states["ssh.service"] = step.state
		healthy, _, reason := g.Healthy(t.Context(), list, now)
		if healthy != step.healthy || healthy != (reason == "") || system.asked != step.asked {
			t.Errorf("%+v: healthy %v, %q, asked %d times", step, healthy, reason, system.asked)
		}
	}
}

func TestRestartFailsNoGate(t *testing.T) {
	system := &fakeSystem{states: map[string]string{"ssh.service": "active"}}
	stopping := false
	g := &Gates{System: system, Stopping: func() bool { return stopping }}
	list := []images.Gate{{Name: "ssh", Kind: "unit", Unit: "ssh.service"}}
	now := time.Now()
	g.Healthy(t.Context(), list, now)
	system.states["ssh.service"] = "inactive"
	for _, stopping = range []bool{true, false} { // the restart fails
		if healthy, _, reason := g.Healthy(t.Context(), list, now.Add(time.Minute)); healthy != stopping {
			t.Errorf("stopping %v: healthy %v, %s", stopping, healthy, reason)
		}
	}
}

// TestServesThoughNotHealthy: a warning of a component is no failure of its host, unless another gate does not hold
// either.
func TestServesThoughNotHealthy(t *testing.T) {
	system := &fakeSystem{states: map[string]string{"ssh.service": "active"}}
	trouble := map[string]error{}
	g := &Gates{
		System: system, Component: func(name string) error { return trouble[name] },
		Serves: func(name string) bool { return name == "ceph" },
	}
	list := []images.Gate{
		{Name: "ceph", Kind: "component"}, {Name: "kubernetes", Kind: "component"},
		{Name: "ssh", Kind: "unit", Unit: "ssh.service"},
	}
	for _, step := range []struct {
		ceph, kubernetes error
		ssh              string
		healthy, serves  bool
		reason           string
	}{
		{nil, nil, "active", true, false, ""},
		{errors.New("a disk is gone"), nil, "active", false, true, "health gate ceph failed: a disk is gone"},
		{
			errors.New("a disk is gone"), errors.New("no API"), "active", false, false,
			"health gate kubernetes failed: no API",
		},
		{errors.New("a disk is gone"), nil, "failed", false, false, "health gate ssh failed: ssh.service is failed"},
		{nil, errors.New("no API"), "failed", false, false, "health gate kubernetes failed: no API"},
	} {
		trouble["ceph"] = step.ceph
		trouble["kubernetes"] = step.kubernetes
		system.states["ssh.service"] = step.ssh
		g.at = time.Time{} // ask anew
		if healthy, serves, reason := g.Healthy(t.Context(), list, time.Now()); healthy != step.healthy ||
			serves != step.serves || reason != step.reason {
			t.Errorf("%+v: healthy %v, serves %v, %q", step, healthy, serves, reason)
		}
	}
}

func TestFindingsOfGatesHaveCodes(t *testing.T) {
	g := &Gates{
		Controller: func(context.Context) error { return api.CodeNoRoute.Errorf("a") },
		Component:  func(string) error { return api.CodeNotStarted.Errorf("b") },
	}
	g.Healthy(t.Context(), []images.Gate{{Kind: "controller"}, {Kind: "component"}}, time.Now())
	if found := g.Failed(); len(found) != 2 || found[0].Code != "" || found[1].Code != api.CodeNotStarted {
		t.Errorf("the findings are %+v", found)
	}
}
