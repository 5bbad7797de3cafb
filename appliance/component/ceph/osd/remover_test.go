package osd_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/component/ceph/cephtest"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/units"
	"roost/appliance/spec"
)

// TestLastCopy loses one disk and then another. While some data is on none of those that answer, an OSD whose disk the
// document calls gone stays in the cluster, the reason says how to go on, and all else comes up after a restart.
func TestLastCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, state := range []string{"down", "incomplete", "stale+active+clean", "unknown",
			"active+recovery_unfound+degraded", "peering"} {
			w := cephtest.NewWorld(t)
			if err := w.Ensure(w.NewAgent(), cephtest.AllServices()); err != nil {
				t.Fatal(err)
			}
			disk := w.Disks["/dev/c"]
			delete(w.Disks, "/dev/c")
			w.PowerCut()
			gone := cephtest.AllServices()
			gone.Ceph.Disks[2].Gone = true
			w.Groups = state
			err := w.Ensure(w.NewAgent(), gone)
			if err == nil || len(w.OSDs) != 3 {
				t.Fatalf("%s: %v, OSDs %v", state, err, w.OSDs)
			}
			for _, part := range []string{"/dev/c may have the only copy", "33 placement groups are " + state,
				"Reconnect the disk", "ceph osd purge "} {
				if !strings.Contains(err.Error(), part) {
					t.Errorf("%s: %q does not say %q", state, err, part)
				}
			}
			if w.Units["ceph-radosgw@one.service"] != "active" || w.Units["ceph-mds@one.service"] != "active" {
				t.Errorf("%s: services wait for the disk: %v", state, w.Units)
			}
			// It was the cable.
			w.Groups = ""
			w.Disks["/dev/c"] = disk
			if err := w.Ensure(w.NewAgent(), cephtest.AllServices()); err != nil || len(w.OSDs) != 3 {
				t.Errorf("%s: connected again: %v, OSDs %v", state, err, w.OSDs)
			}
		}
	})
}

// TestStoppedJustNow has an OSD serve until its disk is called gone. What the cluster says of its groups then is of
// before, when this one still had the only copy.
func TestStoppedJustNow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := cephtest.NewWorld(t)
		if err := w.Ensure(w.NewAgent(), cephtest.ThreeDisks()); err != nil {
			t.Fatal(err)
		}
		notes, err := w.Records().All()
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range w.OSDs {
			stamp := "0.000000"
			if notes[m.UUID].Path == "/dev/c" {
				// that clock is ahead
				stamp = time.Now().UTC().Add(time.Hour / 2).Format("2006-01-02T15:04:05.000000-0700")
			}
			w.Downs = append(w.Downs, client.DownStamp{ID: m.ID, Stamp: stamp})
		}
		delete(w.Disks, "/dev/c")
		gone := cephtest.ThreeDisks()
		gone.Ceph.Disks[2].Gone = true
		if err := w.Ensure(w.NewAgent(), gone); err == nil || !strings.Contains(err.Error(), "has just stopped") ||
			len(w.OSDs) != 3 {
			t.Errorf("%v, OSDs %v", err, w.OSDs)
		}
		time.Sleep(time.Hour)
		if err := w.Ensure(w.NewAgent(), gone); err != nil || len(w.OSDs) != 2 {
			t.Errorf("an hour later: %v, OSDs %v", err, w.OSDs)
		}
	})
}

// TestGivenUp follows a person who purged the OSD of a lost disk, and purges by itself where every object has a copy
// elsewhere.
func TestGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, state := range []string{"down", "active+undersized+degraded", "undersized+degraded+peered"} {
			w := cephtest.NewWorld(t)
			if err := w.Ensure(w.NewAgent(), cephtest.ThreeDisks()); err != nil {
				t.Fatal(err)
			}
			delete(w.Disks, "/dev/c")
			gone := cephtest.ThreeDisks()
			gone.Ceph.Disks[2].Gone = true
			w.Groups = state
			if state == "down" {
				notes, err := w.Records().All()
				if err != nil {
					t.Fatal(err)
				}
				w.OSDs = slices.DeleteFunc(w.OSDs, func(m client.OSD) bool { return notes[m.UUID].Path == "/dev/c" })
			}
			_ = w.Ensure(w.NewAgent(), gone) // the data that is missing is told all the same
			if len(w.OSDs) != 2 {
				t.Errorf("%s: OSDs %v", state, w.OSDs)
			}
			notes, err := w.Records().All()
			if err != nil || len(notes) != 2 {
				t.Errorf("%s: this host still has %v, %v", state, notes, err)
			}
		}
	})
}

func TestRetire(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		id := s.IdOf("/dev/a")
		fourth := spec.CephDisk{Path: "/dev/d"}
		s.SetWeight(id, 12345)
		s.Config = cephtest.WithLeavingDisk()
		if ops := s.Converge().Operations; len(ops) != 1 || ops[0].Blocker == "" || s.WeightOf(id) == 0 {
			t.Errorf("without another disk: %+v, weight %d", ops, s.WeightOf(id))
		}
		s.WantAlarm("ceph-retire-blocked host/1/disk/a", "or set copies: 2")
		s.Config = cephtest.WithLeavingDisk(fourth)
		if ops := s.Converge().Operations; len(ops) != 1 || ops[0].Blocker != "" || s.WeightOf(id) != 0 ||
			len(s.OSDs) != 4 {
			t.Errorf("while the data moves: %+v, weight %d, OSDs %v", ops, s.WeightOf(id), s.OSDs)
		}
		s.Config = cephtest.WithDisks(append(cephtest.ThreeDisks().Ceph.Disks, fourth)...)
		if ops := s.Converge().Operations; len(ops) > 0 || s.WeightOf(id) != 12345 {
			t.Errorf("canceled: %+v, weight %d", ops, s.WeightOf(id))
		}
		s.Config = cephtest.WithLeavingDisk(fourth)
		s.Maps.Safe = true
		s.Config.Ceph.Disks[0].Wipe = true
		if status := s.Converge(); len(status.Operations) > 0 || status.Data.OSDs != 3 || len(s.OSDs) != 3 {
			t.Errorf("retired: %+v, OSDs %v", status, s.OSDs)
		}
		s.WantAlarm()
		s.PowerCut()
		s.Reboot()
		s.Converge()
		if len(s.OSDs) != 3 {
			t.Errorf("after a restart: OSDs %v", s.OSDs)
		}
	})
}

// TestPurgedDiskReturns has a host come back with a disk whose OSD was purged in the meantime.
func TestPurgedDiskReturns(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		id := s.IdOf("/dev/a")
		before := slices.Clone(s.Disks["/dev/a"])
		s.OSDs = slices.DeleteFunc(s.OSDs, func(m client.OSD) bool { return m.ID == id })
		s.PowerCut()
		s.Reboot()
		if _, err := s.RunAgent(); !strings.Contains(fmt.Sprint(err), "set wipe: true to reuse the disk") {
			t.Errorf("got %v", err)
		}
		s.WantAlarm("ceph-disk-refused host/1/disk/a")
		s.Config = cephtest.ThreeDisks()
		s.Groups = "incomplete"
		s.Config.Ceph.Disks[0].Wipe = true
		if _, err := s.RunAgent(); !strings.Contains(fmt.Sprint(err), "may have the only copy") ||
			!bytes.Equal(before, s.Disks["/dev/a"]) {
			t.Errorf("while data is missing: %v", err)
		}
		s.Groups = ""
		s.Converge()
		if len(s.OSDs) != 3 || bytes.Equal(before, s.Disks["/dev/a"]) {
			t.Errorf("with wipe: OSDs %v", s.OSDs)
		}
	})
}

// TestGoneElsewhere marks a disk as gone that was moved to another host, and one that failed before a reinstallation.
func TestGoneElsewhere(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		moved := s.IdOf("/dev/a")
		s.Place(moved, "b")
		delete(s.Disks, "/dev/a")
		s.Config = cephtest.ThreeDisks()
		s.Config.Ceph.Disks[0].Gone = true
		if status := s.Converge(); len(s.OSDs) != 3 || status.Data.OSDs != 2 {
			t.Errorf("moved: OSDs %v, %+v", s.OSDs, status.Data)
		}
		s.MarkDown(fmt.Sprintf("ceph-osd@%d.service", s.IdOf("/dev/b")))
		delete(s.Disks, "/dev/b")
		if err := os.Remove(filepath.Join(s.Root, units.KeyDir, "osds.json")); err != nil {
			t.Fatal(err)
		}
		s.PowerCut()
		s.Reboot()
		if _, err := s.RunAgent(); err == nil || len(s.OSDs) != 3 {
			t.Errorf("with a missing disk: %v, OSDs %v", err, s.OSDs)
		}
		s.WantAlarm("no configured disk has OSD")
		s.Config.Ceph.Disks[1].Gone = true
		s.Converge()
		if len(s.OSDs) != 2 || s.HostOf(moved) != "b" {
			t.Errorf("reinstalled: OSDs %v", s.OSDs)
		}
	})
}
