package osd_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"roost/appliance/component/ceph"
	"roost/appliance/component/ceph/cephtest"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/disk/disktest"
	"roost/appliance/component/ceph/osd"
	"roost/appliance/component/ceph/units"
	"roost/appliance/spec"
)

// TestDisks changes the document of a cluster that works.
func TestDisks(t *testing.T) {
	for name, test := range map[string]struct {
		before func(*cephtest.World)
		disks  []spec.CephDisk
		says   string // text in the error; empty if there is none
		osds   string // ids
	}{
		"a disk is added": {
			disks: []spec.CephDisk{{Path: "/dev/a"}, {Path: "/dev/b"}, {Path: "/dev/c"}, {Path: "/dev/d"}},
			osds:  "0123",
		},
		"a disk is left out": {
			disks: []spec.CephDisk{{Path: "/dev/a"}, {Path: "/dev/b"}}, says: "/dev/c has OSD", osds: "012",
		},
		"a missing disk": {
			disks: []spec.CephDisk{{Path: "/dev/a"}, {Path: "/dev/b"}, {Path: "/dev/c"}, {Path: "/dev/x"}},
			says:  "/dev/x: there is no such device", osds: "012",
		},
		"gone, but not": {
			disks: []spec.CephDisk{{Path: "/dev/a"}, {Path: "/dev/b"}, {Path: "/dev/c", Gone: true}},
			says:  "disconnect the disk", osds: "012",
		},
		"one dies": {before: func(w *cephtest.World) {
			delete(w.Disks, "/dev/c")
		}, disks: cephtest.ThreeDisks().Ceph.Disks, says: "/dev/c of OSD", osds: "012"},
		"it is purged": {before: func(w *cephtest.World) {
			delete(w.Disks, "/dev/c")
		}, disks: []spec.CephDisk{{Path: "/dev/a"}, {Path: "/dev/b"}, {Path: "/dev/c", Gone: true}}, osds: "two"},
		"it is replaced": {before: func(w *cephtest.World) {
			delete(w.Disks, "/dev/c")
		}, disks: []spec.CephDisk{{Path: "/dev/a"}, {Path: "/dev/b"}, {Path: "/dev/c", Gone: true}, {Path: "/dev/d"}},
			osds: "three"},
		"a disk with files": {before: func(w *cephtest.World) {
			copy(w.Disks["/dev/d"], "XFSB")
		}, disks: append(cephtest.ThreeDisks().Ceph.Disks, spec.CephDisk{Path: "/dev/d"}), says: "/dev/d contains XFS",
			osds: "012"},
		"the same, to be wiped": {before: func(w *cephtest.World) {
			copy(w.Disks["/dev/d"], "XFSB")
		}, disks: append(cephtest.ThreeDisks().Ceph.Disks, spec.CephDisk{Path: "/dev/d", Wipe: true}), osds: "0123"},
		"of another cluster": {before: func(w *cephtest.World) {
			copy(w.Disks["/dev/d"], disktest.FinishedLabel("11111111-2222-3333-4444-555555555555", "else", "9"))
		}, disks: append(cephtest.ThreeDisks().Ceph.Disks, spec.CephDisk{Path: "/dev/d"}), says: "Ceph cluster else",
			osds: "012"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := cephtest.NewWorld(t)
				h := w.NewAgent()
				if err := w.Ensure(h, cephtest.ThreeDisks()); err != nil {
					t.Fatal(err)
				}
				if test.before != nil {
					test.before(w)
				}
				// The site may have more disks than the document's copies for the sake of these cases.
				err := w.Ensure(h, cephtest.WithDisks(test.disks...))
				if test.says == "" && err != nil || test.says != "" && (err == nil ||
					!strings.Contains(err.Error(), test.says)) {
					t.Errorf("got %v", err)
				}
				ids := ""
				for _, m := range w.OSDs {
					ids += fmt.Sprint(m.ID)
				}
				want := map[string]int{"two": 2, "three": 3}[test.osds]
				if ids != test.osds && (want == 0 || len(w.OSDs) != want) {
					t.Errorf("OSDs %s, want %s; did %v", ids, test.osds, w.Acts)
				}
			})
		})
	}
}

// TestMovedNames breaks off before each thing that is done. Then the first disk has another name, and its name has a
// disk with somebody's files.
func TestMovedNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for n, done := 4, false; !done; n++ { // before, no disk is written to
			w := cephtest.NewWorld(t)
			w.Left = n
			done = w.Ensure(w.NewAgent(), cephtest.ThreeDisks()) == nil
			w.PowerCut()
			w.Disks["/dev/d"] = w.Disks["/dev/a"]
			w.Disks["/dev/a"] = append([]byte("XFSB"), make([]byte, 10<<20)...)
			if err := w.Ensure(w.NewAgent(), cephtest.ThreeDisks()); err == nil ||
				string(w.Disks["/dev/a"][:4]) != "XFSB" {
				t.Fatalf("died before act %d of %v, then: %v; the other disk holds %q", n, w.Acts,
					err, w.Disks["/dev/a"][:4])
			}
			if err := w.Ensure(w.NewAgent(),
				cephtest.WithDisks(spec.CephDisk{Path: "/dev/b"}, spec.CephDisk{Path: "/dev/c"},
					spec.CephDisk{Path: "/dev/d"})); err != nil || len(w.OSDs) != 3 {
				t.Fatalf("died before act %d of %v, then: %v, OSDs %v", n, w.Acts, err, w.OSDs)
			}
		}
	})
}

// TestRename names a disk anew: its OSD is the same and goes on, whatever becomes of the old name.
func TestRename(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := cephtest.NewWorld(t)
		h := w.NewAgent()
		if err := w.Ensure(h, cephtest.ThreeDisks()); err != nil {
			t.Fatal(err)
		}
		done := len(w.Acts)
		w.Disks["/dev/disk/by-id/c"] = w.Disks["/dev/c"]
		renamed := cephtest.WithDisks(spec.CephDisk{Path: "/dev/a"}, spec.CephDisk{Path: "/dev/b"},
			spec.CephDisk{Path: "/dev/disk/by-id/c"})
		gone := cephtest.WithDisks(append([]spec.CephDisk{{Path: "/dev/c", Gone: true}}, renamed.Ceph.Disks...)...)
		for _, c := range []*spec.Config{renamed, gone, renamed} {
			if err := w.Ensure(h, c); err != nil || len(w.OSDs) != 3 || len(w.Acts) != done {
				t.Errorf("%v: %v, OSDs %v, did %v", c.Ceph.Disks, err, w.OSDs, w.Acts[done:])
			}
		}
		if err := w.Ensure(h,
			cephtest.WithDisks(append(cephtest.ThreeDisks().Ceph.Disks,
				spec.CephDisk{Path: "/dev/disk/by-id/c"})...)); err == nil ||
			!strings.Contains(err.Error(), "list only one of them") || len(w.Acts) != done {
			t.Errorf("named twice: %v, did %v", err, w.Acts[done:])
		}
		w.PowerCut()
		delete(w.Disks, "/dev/c") // by now another name
		if err := w.Ensure(w.NewAgent(), renamed); err != nil || len(w.OSDs) != 3 {
			t.Errorf("after a restart: %v, OSDs %v", err, w.OSDs)
		}
	})
}

// TestReplace puts a new disk in the place of one that died, by the advice that is given. The site has as many disks
// as copies.
func TestReplace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := cephtest.NewWorld(t)
		h := w.NewAgent()
		if err := w.Ensure(h, cephtest.ThreeDisks()); err != nil {
			t.Fatal(err)
		}
		w.Disks["/dev/c"] = nil
		if err := w.Ensure(h, cephtest.ThreeDisks()); err == nil || !strings.Contains(err.Error(),
			"cannot be read: there is no such device; "+osd.Remedy) {
			t.Errorf("dead: %v", err)
		}
		w.Disks["/dev/c"] = make([]byte, 10<<20)
		if err := w.Ensure(h, cephtest.ThreeDisks()); err == nil ||
			!strings.Contains(err.Error(), "it contains no data; "+osd.Remedy) ||
			len(w.OSDs) != 3 {
			t.Errorf("another in its place: %v", err)
		}
		gone := cephtest.ThreeDisks()
		gone.Ceph.Disks[2].Gone = true
		if err := errors.Join(gone.Ceph.Validate(), w.Ensure(h, gone)); err != nil || len(w.OSDs) != 2 {
			t.Errorf("gone: %v, OSDs %v", err, w.OSDs)
		}
		if err := w.Ensure(h, cephtest.ThreeDisks()); err != nil || len(w.OSDs) != 3 {
			t.Errorf("replaced: %v, OSDs %v", err, w.OSDs)
		}
	})
}

// TestReinstall loses all that the host knew: its OSDs are found on their disks, encrypted ones too, also by a host
// that may ask the cluster little. There a disk can leave as well.
func TestReinstall(t *testing.T) {
	for name, control := range map[string]bool{"controller": true, "worker": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := cephtest.NewWorld(t)
				start := func() *ceph.Agent {
					w.PowerCut()
					h := w.NewAgent()
					if !control {
						h.Placement = cephtest.PlacedOn("id-two")
						w.Peers.Quorum = true
					}
					return h
				}
				c := cephtest.ThreeDisks()
				c.Ceph.Disks[1].Encrypt = true
				if err := w.Ensure(start(), c); err != nil {
					t.Fatal(err)
				}
				before := slices.Clone(w.OSDs)
				same := func(a, b client.OSD) bool { return a.UUID == b.UUID && a.Up == b.Up }
				for _, file := range []string{"osds.json", "keys.json"} {
					if err := os.Remove(filepath.Join(w.Root, units.KeyDir, file)); err != nil {
						t.Fatal(err)
					}
				}
				h := start()
				if err := w.Ensure(h, cephtest.ThreeDisks()); err != nil || !slices.EqualFunc(w.OSDs, before, same) ||
					w.Units["ceph-osd@1.service"] != "active" {
					t.Errorf("installed anew: %v, OSDs %v, were %v, units %v", err, w.OSDs, before, w.Units)
				}
				delete(w.Disks, "/dev/c")
				c.Ceph.Disks[2].Gone = true
				if err := w.Ensure(h, c); err != nil || len(w.OSDs) != 2 {
					t.Errorf("one is gone: %v, OSDs %v", err, w.OSDs)
				}
			})
		})
	}
}

// TestLeftOut serves an encrypted disk that the document no longer names, also after a restart.
func TestLeftOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := cephtest.NewWorld(t)
		c := cephtest.ThreeDisks()
		c.Ceph.Disks[2].Encrypt = true
		if err := w.Ensure(w.NewAgent(), c); err != nil {
			t.Fatal(err)
		}
		id := w.OSDs[slices.IndexFunc(w.OSDs, func(m client.OSD) bool { return w.Locks[m.UUID] != "" })].ID
		w.PowerCut()
		c.Ceph.Disks = c.Ceph.Disks[:2]
		if err := w.Ensure(w.NewAgent(), c); err == nil || !strings.Contains(err.Error(), "/dev/c has OSD") ||
			w.Units[fmt.Sprintf("ceph-osd@%d.service", id)] != "active" {
			t.Errorf("got %v, units %v", err, w.Units)
		}
	})
}

// TestStranger leaves alone an OSD of this cluster that the cluster does not know, even if the document says wipe:
// perhaps it is the monitor that lost its memory.
func TestStranger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := cephtest.NewWorld(t)
		label := disktest.FinishedLabel("11111111-2222-3333-4444-555555555555", cephtest.FSID, "0")
		copy(w.Disks["/dev/a"], label)
		c := cephtest.ThreeDisks()
		c.Ceph.Disks[0].Wipe = true
		if err := w.WriteMap("one"); err != nil {
			t.Fatal(err)
		}
		if err := w.Ensure(w.NewAgent(), c); err == nil || !strings.Contains(err.Error(), "is not in the cluster") ||
			!bytes.HasPrefix(w.Disks["/dev/a"], label) {
			t.Errorf("got %v", err)
		}
	})
}

// TestShiftedNames takes out a disk that died. From the next start on the disk after it has its name. By the advice
// that is given the dead one's OSD leaves, and the others serve all the time.
func TestShiftedNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, told := range []bool{true, false} {
			// of the change of names, before the document says that the disk is gone
			w := cephtest.NewWorld(t)
			if err := w.Ensure(w.NewAgent(), cephtest.ThreeDisks()); err != nil {
				t.Fatal(err)
			}
			dead, err := w.InspectDisk("/dev/b")
			if err != nil {
				t.Fatal(err)
			}
			w.PowerCut()
			w.Disks["/dev/b"] = w.Disks["/dev/c"]
			delete(w.Disks, "/dev/c")
			if told {
				if err := w.Ensure(w.NewAgent(), cephtest.ThreeDisks()); err == nil || !strings.Contains(err.Error(),
					"/dev/b is not the disk of OSD "+dead.OSD.Meta["whoami"]) {
					t.Errorf("the names have changed: %v", err)
				}
			}
			gone := cephtest.ThreeDisks()
			gone.Ceph.Disks[1].Gone = true
			for range 2 {
				if err := w.Ensure(w.NewAgent(), gone); err == nil || !strings.Contains(err.Error(), "/dev/b") {
					t.Errorf("gone: %v", err)
				}
				for _, m := range w.OSDs {
					if w.Units[fmt.Sprintf("ceph-osd@%d.service", m.ID)] != "active" {
						t.Errorf("OSD %d does not run; OSDs %v, units %v", m.ID, w.OSDs, w.Units)
					}
				}
				w.PowerCut()
			}
			err = w.Ensure(w.NewAgent(), cephtest.WithDisks(spec.CephDisk{Path: "/dev/a"},
				spec.CephDisk{Path: "/dev/b"}))
			if err != nil || len(w.OSDs) != 2 ||
				slices.ContainsFunc(w.OSDs, func(m client.OSD) bool { return m.UUID == dead.OSD.UUID }) {
				t.Errorf("in the end: %v, OSDs %v, the dead one was %s", err, w.OSDs, dead.OSD.UUID)
			}
		}
	})
}

func TestDiskClass(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		s.Config.Ceph.DeviceClass = "nvme"
		for i := range s.Config.Ceph.Disks {
			s.Config.Ceph.Disks[i].Class = "nvme"
		}
		s.WantRules("roost-by-disk-nvme")
		s.Config.Ceph.Disks[0].Class = "hdd"
		_, err := s.RunAgent()
		if !strings.Contains(fmt.Sprint(err), "pools use its class") || s.Maps.Classes[s.IdOf("/dev/a")] != "nvme" {
			t.Errorf("%v, classes %v", err, s.Maps.Classes)
		}
	})
}
