package config

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

func TestStoreShare(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{"c": {}})
	for i, step := range []struct{ share, refusal string }{
		{"1G", "want whole MiB or GiB"},
		{"100MiB", "from 320MiB to 2GiB"},
		{"3GiB", "from 320MiB to 2GiB"},
		{"320MiB", ""},
		{"1GiB", ""},
		{"", ""},
	} {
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
