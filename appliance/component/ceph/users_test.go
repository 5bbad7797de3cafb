package ceph

import (
	"strings"
	"testing"
	"testing/synctest"

	"roost/appliance/spec"
)

// TestUpdateGrantsSnapshots checks that hypervisors may write images in a cluster whose pools exist already.
func TestUpdateGrantsSnapshots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newWorld(t), three()
		c.OpenStack = &spec.OpenStack{}
		if err := w.ensure(w.host(), c); err != nil {
			t.Fatal(err)
		}
		w.users = strings.ReplaceAll(w.users, "cinder, profile rbd pool=glance", "cinder")
		h := w.host()
		if err := w.ensure(h, c); err != nil || !strings.Contains(w.users, "cinder, profile rbd pool=glance") {
			t.Errorf("got %v, users %s", err, w.users)
		}
		done := len(w.acts)
		if err := w.ensure(h, c); err != nil || len(w.acts) != done {
			t.Errorf("at the second check: %v, %v", err, w.acts[done:])
		}
	})
}
