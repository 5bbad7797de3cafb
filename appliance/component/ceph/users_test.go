package ceph_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"roost/appliance/api"
	"roost/appliance/component/ceph/cephtest"
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/spec"
)

// TestUpdateGrantsSnapshots checks that hypervisors may write images in a cluster whose pools exist already.
func TestUpdateGrantsSnapshots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := cephtest.NewWorld(t)
		c := cephtest.ThreeDisks()
		c.OpenStack = &spec.OpenStack{}
		if err := w.Ensure(w.NewAgent(), c); err != nil {
			t.Fatal(err)
		}
		w.Users = strings.ReplaceAll(w.Users, "cinder, profile rbd pool=glance", "cinder")
		h := w.NewAgent()
		if err := w.Ensure(h, c); err != nil || !strings.Contains(w.Users, "cinder, profile rbd pool=glance") {
			t.Errorf("got %v, users %s", err, w.Users)
		}
		done := len(w.Acts)
		if err := w.Ensure(h, c); err != nil || len(w.Acts) != done {
			t.Errorf("at the second check: %v, %v", err, w.Acts[done:])
		}
	})
}

// TestOperatorsLoseServicePool checks that a new daemon replaces the capabilities that release 0.4 has granted.
func TestOperatorsLoseServicePool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := cephtest.NewWorld(t)
		c := cephtest.ThreeDisks()
		c.Ceph.Pools = []string{"a", spec.ServicePool}
		if err := w.Ensure(w.NewAgent(), c); err != nil {
			t.Fatal(err)
		}
		before := len(w.Users)
		err := w.Ensure(w.NewAgent(), c)
		if imported := w.Users[before:]; err != nil || !strings.Contains(imported, "["+cephx.UserVolumes+"]") ||
			!strings.Contains(imported, `caps osd = "profile rbd pool=a"`) {
			t.Errorf("got %v, imported %s", err, imported)
		}
	})
	for _, pools := range [][]string{{"a", spec.ServicePool}, {spec.ServicePool}} {
		for _, role := range []string{"operator", "reader", "unknown"} {
			for _, c := range append(cephx.AccountCaps(role, pools), cephx.CapsOf(cephx.UserVolumes, pools)...) {
				if strings.Contains(c[1], spec.ServicePool) || c[1] == "" || c[1][0] == ',' {
					t.Errorf("%s with the pools %v has %q", role, pools, c)
				}
			}
		}
	}
}

// TestRemovedUserNeedsMembership does not import a removed user again, unless the site confirms the host.
func TestRemovedUserNeedsMembership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := cephtest.Founded(t, cephtest.ThreeDisks())
		w.Users = strings.ReplaceAll(w.Users, "[mgr.one]", "")
		h := w.NewAgent()
		join := h.Join
		h.Join = func(context.Context, api.CredentialRequest) (*api.Credentials, error) { return nil, cephtest.ErrDied }
		for _, member := range []bool{false, false, true} {
			if member {
				h.Join = join
			}
			if err := h.ImportUser(t.Context(), cephtest.MonitorsOn("one"), "mgr.one"); err != nil ||
				strings.Contains(w.Users, "[mgr.one]") != member {
				t.Errorf("member %v: got %v, users %s", member, err, w.Users)
			}
		}
	})
}
