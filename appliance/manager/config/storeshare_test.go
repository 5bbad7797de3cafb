package config

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
)

func TestStoreShare(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{"c": {}})
	earlier, current := &api.Release{}, &api.Release{Declaration: images.Declare(nil)}
	for i, step := range []struct {
		share    string
		software api.Software
		refusal  string
	}{
		{"1G", api.Software{Running: current}, "want whole MiB or GiB"},
		{"100MiB", api.Software{Running: current}, "from 320MiB to 2GiB"},
		{"3GiB", api.Software{Running: current}, "from 320MiB to 2GiB"},
		{"320MiB", api.Software{Running: earlier}, ""},
		{"1GiB", api.Software{Running: earlier}, "complete an update"},
		{"1GiB", api.Software{Running: current, Fallback: earlier, Trial: true}, "complete an update"},
		{"1GiB", api.Software{Running: current, Fallback: earlier, Target: api.Target{Rollback: "1"}},
			"complete an update"},
		{"1GiB", api.Software{Running: current, Fallback: earlier}, ""},
		{"", api.Software{Running: current}, ""},
	} {
		o.update(func(tx *store.Tx) {
			store.Hosts().Put(tx, &api.Host{ID: "c", Name: "c", Phase: api.InService, Software: step.software})
		})
		_, err := o.change(func(c *spec.SiteConfig) { c.Kubernetes = &spec.Kubernetes{StoreShare: step.share} })
		if (err == nil) != (step.refusal == "") || !strings.Contains(fmt.Sprint(err), step.refusal) {
			t.Errorf("step %d: got %v, want %q", i, err, step.refusal)
		}
	}

	o.update(func(tx *store.Tx) { tx.SetRaisedShare(1 << 30) })
	o.update(func(tx *store.Tx) {
		if err := CheckStoreShare(tx, 1); !strings.Contains(fmt.Sprint(err), "delete objects first") {
			t.Errorf("a share below the size of the data: %v", err)
		}
	})
	usual := &spec.Kubernetes{}
	if checkStoreShareOfHost(&api.Host{}, usual, &spec.Kubernetes{StoreShare: "1GiB"}, usual) == nil {
		t.Error("a host has its own share")
	}
}
