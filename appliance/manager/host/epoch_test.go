package host

import (
	"fmt"
	"net/http"
	"testing"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/trust"
	"roost/images/durable"
)

// A host rejects a controller with an earlier epoch, even after a restart. One without an epoch runs a release
// before.
func TestEpochsOnlyGrow(t *testing.T) {
	dir, err := durable.Open(t.TempDir(), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	e := &Epochs{Dir: dir}
	for _, step := range []struct {
		epoch    int64
		accepted bool
		restart  bool
	}{
		{epoch: 3, accepted: true},
		{epoch: 2},
		{epoch: 0, accepted: true},
		{epoch: 1_000_003, accepted: true},
		{epoch: 4, restart: true},
		{epoch: 1_000_004, accepted: true},
	} {
		if step.restart {
			e = &Epochs{Dir: dir}
		}
		if err := e.accept(step.epoch); (err == nil) != step.accepted {
			t.Errorf("epoch %d: %v", step.epoch, err)
		}
	}
}

// TestStaleEpochTriesNextController has a host report to a superseded controller, while the second one is off and the
// third has continued the site.
func TestStaleEpochTriesNextController(t *testing.T) {
	root, start := newSite(t)
	answer := func(epoch int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"epoch": %d}`, epoch) }
	}
	stale := start(answer(3))
	off := start(answer(3))
	current := start(answer(1_000_003))
	off.Close()
	dir, err := durable.Open(t.TempDir(), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	id := &trust.Identity{Assignment: &api.Assignment{
		Root: root.RootPEM(), Controllers: []string{stale.URL, off.URL, current.URL},
	}}
	site, err := Connect(id, dir, func(c *client.Config) { c.Certificate = nil })
	if err != nil {
		t.Fatal(err)
	}
	defer site.Close()
	a := &Agent{
		Site: site, Epochs: &Epochs{Dir: dir},
		Hardware: func() (*api.Inventory, error) { return &api.Inventory{}, nil },
	}
	if err := a.Epochs.accept(1_000_003); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		_, err = a.heartbeat(t.Context())
	}
	if err != nil || site.URL() != current.URL {
		t.Errorf("the host reports to %s: %v", site.URL(), err)
	}
}
