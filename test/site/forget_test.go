package site

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/appliance/command"
	"roost/appliance/spec"
	"roost/images/sleep"
	"roost/test/scenario"
)

// TestForgottenHostKeepsRunning forgets a worker of a site with Kubernetes, whose API server is down.
func TestForgottenHostKeepsRunning(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	controller := l.machine(0)
	worker := l.machine(1)
	ctx, cancel := context.WithTimeout(context.Background(), stepLimit)
	one := l.found(ctx, controller)
	l.startController(controller)
	l.push(filepath.Join(l.dir, "depot"), one)
	l.admit(ctx, worker)
	ended := make(chan error, 1)
	go func() { ended <- worker.run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil && !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
	name := l.await(mac(1), serving).Name
	c, err := l.admin.Config(ctx, "controller-0")
	if err != nil {
		t.Fatal(err)
	}
	c.Kubernetes = &spec.Kubernetes{}
	if _, err := l.admin.Configure(ctx, "controller-0", c); err != nil {
		t.Fatal(err)
	}
	_, err = l.run(command.Host(), "forget", name, "--wait=3s")
	if err == nil || !strings.Contains(err.Error(), "no host with an API server is online") {
		t.Errorf("waiting for a removal that cannot finish: %v", err)
	}
	for sleep.For(ctx, 200*time.Millisecond) {
		alarms, _, err := l.admin.Alarms(ctx, true)
		if err != nil {
			t.Fatal(err)
		}
		for _, a := range alarms {
			if a.Kind == "removed-host-running" && strings.Contains(a.Text, name) {
				scenario.SawAlarm(t, a.Kind)
				return
			}
		}
	}
	t.Error("the forgotten host raises no alarm")
}
