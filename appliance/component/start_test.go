package component

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// server is a component with one unit, which is silent until its step holds again.
type server struct {
	checked
	why   error // the step does not hold
	apply error

	serves func(context.Context) bool
}

func (s *server) become(why, apply error) {
	s.set(0, why)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.why = why
	s.apply = apply
}

func (s *server) Steps(*spec.Config) []Step {
	get := func(err *error) func(context.Context) error {
		return func(context.Context) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			return *err
		}
	}
	return []Step{{Name: "unit", Check: get(&s.why), Apply: get(&s.apply), Limit: 3 * time.Minute, Serves: s.serves}}
}

// TestPlannedStart raises no alarm and reports no failure for a start that the agent makes itself, within its limit.
func TestPlannedStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &server{}
		got := &settled{said: map[string][]string{}}
		a := &Agent{Components: []Component{s}, Image: []string{"fake"}, Reconcile: got.settle, Interval: time.Second}
		configure := func() {
			a.Configure(&spec.Config{
				Shared: spec.Shared{Components: spec.Components{Kubernetes: &spec.Kubernetes{}}},
			})
		}
		after := func(d time.Duration, when string, state api.State, silent bool) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			got.mu.Lock()
			defer got.mu.Unlock()
			if have := a.Status()[0]; have.State != state || len(got.said["store-answers"]) > 0 != silent {
				t.Errorf("%s: %+v with alarms %q", when, have, got.said)
			}
		}
		repair := func() {
			t.Helper()
			s.become(nil, nil)
			after(time.Minute+time.Second/2, "repaired", api.Ready, false)
		}
		down := errors.New("connection refused")
		s.become(down, errors.New("the site does not answer"))
		configure()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go a.Run(ctx)
		after(time.Minute, "first start", api.Starting, false)
		after(startGracePeriod, "first start beyond its limit", api.Failed, true)
		repair()

		s.become(down, nil)
		configure()
		after(2*time.Minute, "new configuration", api.Starting, false)
		repair()

		s.become(fmt.Errorf("unit %w certificate", ErrOutdated), nil)
		after(2*time.Minute, "renewed certificate", api.Starting, false)
		repair()

		s.become(fmt.Errorf("unit %w certificate", ErrOutdated), nil)
		after(4*time.Minute, "restart beyond its limit", api.Failed, true)
		repair()

		s.become(down, nil)
		after(time.Minute, "crash", api.Starting, true)
	})
}

// TestChangeWhileServing pauses the health checks of a component that serves during a change, until that has failed.
// Its health gate fails throughout.
func TestChangeWhileServing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &server{serves: Always}
		got := &settled{said: map[string][]string{}}
		a := &Agent{Components: []Component{s}, Image: []string{"fake"}, Reconcile: got.settle, Interval: time.Second}
		a.Configure(&spec.Config{Shared: spec.Shared{Components: spec.Components{Kubernetes: &spec.Kubernetes{}}}})
		go a.Run(t.Context())
		time.Sleep(time.Minute + time.Second/2)
		s.become(errors.New("connection refused"), nil)
		a.Restart()
		for _, want := range []api.State{api.Starting, api.Failed} {
			time.Sleep(2 * time.Minute)
			synctest.Wait()
			got.mu.Lock()
			alarm := len(got.said["store-answers"]) > 0
			got.mu.Unlock()
			if have := a.Status()[0]; have.State != want || alarm != (want == api.Failed) || a.Ready("fake") == nil {
				t.Errorf("want %s: %+v, alarm %v", want, have, alarm)
			}
		}
	})
}

// crashing is a machine whose units were restarted by systemd.
type crashing struct {
	Machine
	restarts int
	age      time.Duration
}

func (m crashing) Restarts(context.Context, string) (int, error) { return m.restarts, nil }
func (m crashing) UnitStarted(context.Context, string) (time.Time, error) {
	if m.age == 0 { // between two processes
		return time.Time{}, nil
	}
	return time.Now().Add(-m.age), nil
}

// TestStable tells a crash loop from a single crash, and from one that is over.
func TestStable(t *testing.T) {
	for m, loops := range map[crashing]bool{
		{restarts: 1}: false, {restarts: 18}: true, {restarts: 18, age: time.Hour}: false,
		{restarts: 18, age: -time.Hour}: false, {restarts: 18, age: time.Second}: true,
	} {
		err := Stable(m, func() []string { return []string{"kubelet.service"} }).Check(t.Context())
		if (err != nil) != loops || loops && !strings.Contains(err.Error(), "kubelet.service keeps failing") {
			t.Errorf("%+v: got %v", m, err)
		}
	}
}
