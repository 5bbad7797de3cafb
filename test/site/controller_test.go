package site

import (
	"context"
	"errors"
	"path/filepath"
	"reflect"
	"testing"

	"roost/appliance/spec"
)

// TestWorkerOfChangedSite changes the configuration of a site's controller and admits a worker after that.
func TestWorkerOfChangedSite(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	controller := l.machine(0)
	worker := l.machine(1)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	one := l.found(ctx, controller)
	l.startController(controller)
	go func() { ended <- controller.run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil && !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
	l.await("controller-0", serving)
	l.push(filepath.Join(l.dir, "depot"), one)
	c, err := l.admin.Config(ctx, "controller-0")
	if err != nil {
		t.Fatal(err)
	}
	c.DNS = []string{"10.0.0.53"}
	c.Kubernetes = &spec.Kubernetes{}
	if _, err := l.admin.Configure(ctx, "controller-0", c); err != nil {
		t.Fatal(err)
	}
	l.admit(ctx, worker)
	w, err := l.admin.Config(ctx, "worker-0")
	if err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(w.DNS, c.DNS) || w.Kubernetes == nil {
		t.Errorf("the worker has name servers %v, Kubernetes %v", w.DNS, w.Kubernetes)
	}
}
