package ceph_test

import (
	"bytes"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph"
	"roost/appliance/component/ceph/cephtest"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/disk/disktest"
	"roost/appliance/component/ceph/osd"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/units"
	"roost/appliance/component/ceph/units/unitstest"
	"roost/appliance/spec"
)

// TestFiles holds every setting and unit of a controller and of a host with disks only.
func TestFiles(t *testing.T) {
	placement := cephtest.PlacedOn("id-one")()
	p := plan.Plan{Spec: spec.Ceph{}.Defaults(), Node: "one", Own: netip.MustParseAddr("10.77.0.2"),
		Address: netip.MustParseAddr("10.77.0.2"), ClusterAddr: netip.MustParseAddr("10.78.0.2"), Memory: 32 << 30,
		Placement: placement, MonHost: placement.MonHost(), Roles: plan.RolesOf(placement, "id-one"), HasMonitor: true}
	for name, change := range map[string]func(*plan.Plan){
		"controller": func(*plan.Plan) {},
		"worker": func(p *plan.Plan) {
			p.HasMonitor = false
			p.Roles = plan.Roles{}
		},
		"services": func(p *plan.Plan) {
			p.Spec.Files = true
			p.Spec.Objects = true
		},
		"one-copy": func(p *plan.Plan) {
			p.Spec.Copies = 1
			p.Spec.Pools = []string{"a", "b"}
			p.Memory = 8 << 30
			p.Address = netip.MustParseAddr("fd00::2")
			p.Own = p.Address
			p.ClusterAddr = p.Address
			p.MonHost = api.MonitorAddress(p.Address)
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := p
			change(&p)
			files := ceph.PlannedFiles(p, cephtest.SomeKeys())
			unitstest.CheckGolden(t, name, files)
		})
	}
}

// TestServices brings up the file system and the gateway, after a crash before each thing that is done, and drops them
// when nobody asks for them any more.
func TestServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := cephtest.NewWorld(t)
		h := w.NewAgent()
		if err := errors.Join(w.Ensure(h, cephtest.AllServices()), w.CheckServices()); err != nil {
			t.Fatal(err)
		}
		done := len(w.Acts)
		if err := w.Ensure(h, cephtest.AllServices()); err != nil || len(w.Acts) != done {
			t.Errorf("at the second look: %v, %v", err, w.Acts[done:])
		}
		pools := slices.IndexFunc(w.Acts,
			func(act string) bool { return strings.HasSuffix(act, "enable default.rgw.buckets.data rgw") })
		for n := pools; n < done; n++ { // TestCrash dies before
			w := cephtest.NewWorld(t)
			w.Left = n
			if err := w.Ensure(w.NewAgent(), cephtest.AllServices()); err == nil {
				t.Errorf("died before act %d of %d without a word", n, done)
			}
			w.Left = -1
			if err := errors.Join(w.Ensure(w.NewAgent(), cephtest.AllServices()), w.CheckServices()); err != nil {
				t.Fatalf("died before act %d of %v, then: %v", n, w.Acts, err)
			}
		}
		if err := w.Ensure(h, cephtest.ThreeDisks()); err != nil {
			t.Fatal(err)
		}
		if w.Units["ceph-mds@one.service"] != "" || w.Units["ceph-radosgw@one.service"] != "" ||
			w.Units["ceph-mon@one.service"] == "" {
			t.Errorf("left: %v", w.Units)
		}
	})
}

// TestBringUp brings Ceph up from nothing, finds nothing to do, and comes back after a restart of the machine.
func TestBringUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := cephtest.NewWorld(t)
		h := w.NewAgent()
		if err := w.Ensure(h, cephtest.ThreeDisks()); err != nil {
			t.Fatal(err)
		}
		if len(w.OSDs) != 3 || len(w.Pools) != 1 || !strings.Contains(w.Users, "profile rbd pool=volumes") {
			t.Errorf("OSDs %v, pools %v, rights %q", w.OSDs, w.Pools, w.Users)
		}
		done := len(w.Acts)
		if err := w.Ensure(h, cephtest.ThreeDisks()); err != nil || len(w.Acts) != done {
			t.Errorf("at the second look: %v, %v", err, w.Acts[done:])
		}
		w.PowerCut()
		if err := w.Ensure(w.NewAgent(), cephtest.ThreeDisks()); err != nil {
			t.Fatal(err)
		}
		want := []string{"ceph config set mgr mgr/prometheus/one/server_addr 10.77.0.2 --force",
			"start ceph-mgr@one.service", "start ceph-mon@one.service", "start ceph-osd@0.service",
			"start ceph-osd@1.service", "start ceph-osd@2.service"}
		got := slices.Sorted(slices.Values(w.Acts[done:]))
		if !slices.Equal(got, want) {
			t.Errorf("after a restart %v", got)
		}
	})
}

// TestCrash kills the daemon before each thing that it does, and has a new one go on.
func TestCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for n := 0; ; n++ {
			w := cephtest.NewWorld(t)
			w.Disks["/dev/b"] = append([]byte("XFSB"), make([]byte, 8<<20)...)
			c := cephtest.ThreeDisks()
			c.Ceph.Disks[1].Wipe = true
			c.Ceph.Disks[2].Encrypt = true
			w.Left = n
			err := w.Ensure(w.NewAgent(), c)
			if err == nil {
				if n < 12 {
					t.Errorf("done after %d acts: %v", n, w.Acts)
				}
				return
			}
			w.Left = -1
			if secret := w.Disks["/dev/c"]; disktest.IsBlank(secret[:4]) && !disktest.IsBlank(secret) {
				copy(secret[1<<20:], "random bytes, as cryptsetup begins with") // and then the power went
			}
			if err := w.Ensure(w.NewAgent(), c); err != nil {
				t.Fatalf("died before act %d of %v, then: %v", n, w.Acts, err)
			}
			checkMarkedOut(w)
			if len(w.OSDs) != 3 || len(w.Pools) != 1 {
				t.Errorf("died before act %d: OSDs %v, pools %v", n, w.OSDs, w.Pools)
			}
		}
	})
}

// TestLeave stops everything and keeps disks, notes and keys; and comes back to them.
func TestLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := cephtest.NewWorld(t)
		h := w.NewAgent()
		if err := w.Ensure(h, cephtest.ThreeDisks()); err != nil {
			t.Fatal(err)
		}
		before := slices.Clone(w.Disks["/dev/a"])
		if err := w.Ensure(h, &spec.Config{}); err != nil {
			t.Fatal(err)
		}
		if len(w.Units) > 0 || !bytes.Equal(before, w.Disks["/dev/a"]) {
			t.Errorf("still there: %v", w.Units)
		}
		if left, err := filepath.Glob(filepath.Join(w.Root, units.ConfDir, "*")); err != nil || len(left) > 0 {
			t.Errorf("left %v, %v", left, err)
		}
		if err := w.Ensure(h, cephtest.ThreeDisks()); err != nil || len(w.OSDs) != 3 {
			t.Errorf("back: %v, OSDs %v", err, w.OSDs)
		}
	})
}

// TestSecrets are in no unit, setting that all may read, or argument.
func TestSecrets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := cephtest.NewWorld(t)
		if err := w.Ensure(w.NewAgent(), cephtest.AllServices()); err != nil {
			t.Fatal(err)
		}
		err := filepath.WalkDir(w.Root, func(path string, d os.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			text, err := os.ReadFile(path)
			info, statErr := d.Info()
			if err == nil && bytes.Contains(text, []byte("key = ")) && info.Mode().Perm() != 0o600 {
				t.Errorf("%s has mode %s", path, info.Mode())
			}
			return errors.Join(err, statErr)
		})
		if err != nil {
			t.Fatal(err)
		}
		for _, act := range w.Acts {
			if strings.Contains(act, "AQ") {
				t.Errorf("said %q", act)
			}
		}
	})
}

// TestCopies changes how many copies the document wants, of more pools than one. A pool of people's that keeps no
// copies stays as it is.
func TestCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := cephtest.NewWorld(t)
		h := w.NewAgent()
		c := cephtest.ThreeDisks()
		c.Ceph.Pools = strings.Split("abcdefghijklmnopqrstuvwxyz", "")
		for _, copies := range []int{3, 1, 3, 2} {
			c.Ceph.Copies = copies
			if err := w.Ensure(h, c); err != nil {
				t.Errorf("%d copies: %v", copies, err)
			}
			if copies == 1 {
				w.Pools = append(w.Pools, client.Pool{Name: "archive", Type: client.Erasure, Size: 6, MinSize: 5})
			}
		}
	})
}

// TestDeadDisk has a host that lost a disk serve as long as the cluster does, the controller and any other.
func TestDeadDisk(t *testing.T) {
	for _, test := range []struct {
		name    string
		control bool
		groups  string
		serves  bool
	}{
		{"controller", true, "active+undersized+degraded", true},
		{"controller without data", true, "undersized+degraded+peered", false},
		{"worker", false, "active+undersized+degraded", true},
		{"worker without data", false, "undersized+degraded+peered", false},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := cephtest.NewWorld(t)
				if err := w.Ensure(w.NewAgent(), cephtest.ThreeDisks()); err != nil {
					t.Fatal(err)
				}
				h := w.NewAgent()
				if !test.control {
					h.Placement = cephtest.PlacedOn("id-two")
				}
				delete(w.Disks, "/dev/c")
				w.Groups = test.groups
				agent := &component.Agent{Image: []string{api.Ceph}, Now: time.Now, Log: slog.New(slog.DiscardHandler)}
				if err := agent.Ensure(t.Context(), h, cephtest.ThreeDisks()); err == nil ||
					!strings.Contains(err.Error(), "/dev/c") {
					t.Errorf("got %v", err)
				}
				if got := agent.Serves(api.Ceph); got != test.serves {
					t.Errorf("serves: %v", got)
				}
			})
		})
	}
}

// checkMarkedOut demands that each OSD was marked out before its first start.
func checkMarkedOut(w *cephtest.World) {
	for _, m := range w.OSDs {
		out := slices.Index(w.Acts, "ceph osd out "+client.OSDName(m.ID))
		if out < 0 || out > slices.Index(w.Acts, "start "+(&osd.Record{ID: m.ID}).Unit().Name) {
			w.T.Errorf("OSD %d started while it was in: %q", m.ID, w.Acts)
		}
	}
}
