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

// TestOperatorsLoseServicePool checks that a new daemon replaces the capabilities that release 0.4 has granted.
func TestOperatorsLoseServicePool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newWorld(t), three()
		c.Ceph.Pools = []string{"a", spec.ServicePool}
		if err := w.ensure(w.host(), c); err != nil {
			t.Fatal(err)
		}
		before := len(w.users)
		err := w.ensure(w.host(), c)
		if imported := w.users[before:]; err != nil || !strings.Contains(imported, "["+userVolumes+"]") ||
			!strings.Contains(imported, `caps osd = "profile rbd pool=a"`) {
			t.Errorf("got %v, imported %s", err, imported)
		}
	})
	for _, pools := range [][]string{{"a", spec.ServicePool}, {spec.ServicePool}} {
		for _, role := range []string{"operator", "reader", "unknown"} {
			for _, c := range append(accountCaps(role, pools), capsOf(userVolumes, pools)...) {
				if strings.Contains(c[1], spec.ServicePool) || c[1] == "" || c[1][0] == ',' {
					t.Errorf("%s with the pools %v has %q", role, pools, c)
				}
			}
		}
	}
}
