package ceph

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/spec"
)

// TestLastCopy loses one disk and then another. While some data is on none of those that answer, an OSD whose disk the
// document calls gone stays in the cluster, the reason says how to go on, and all else comes up after a restart.
func TestLastCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, state := range []string{"down", "incomplete", "stale+active+clean", "unknown",
			"active+recovery_unfound+degraded", "peering"} {
			w := newWorld(t)
			if err := w.ensure(w.host(), all()); err != nil {
				t.Fatal(err)
			}
			disk := w.disks["/dev/c"]
			delete(w.disks, "/dev/c")
			w.restart()
			gone := all()
			gone.Ceph.Disks[2].Gone, w.groups = true, state
			err := w.ensure(w.host(), gone)
			if err == nil || len(w.osds) != 3 {
				t.Fatalf("%s: %v, OSDs %v", state, err, w.osds)
			}
			for _, part := range []string{"/dev/c may have the only copy", "33 placement groups are " + state,
				"Reconnect the disk", "ceph osd purge "} {
				if !strings.Contains(err.Error(), part) {
					t.Errorf("%s: %q does not say %q", state, err, part)
				}
			}
			if w.units["ceph-radosgw@one.service"] != "active" || w.units["ceph-mds@one.service"] != "active" {
				t.Errorf("%s: services wait for the disk: %v", state, w.units)
			}
			w.groups, w.disks["/dev/c"] = "", disk // it was the cable
			if err := w.ensure(w.host(), all()); err != nil || len(w.osds) != 3 {
				t.Errorf("%s: connected again: %v, OSDs %v", state, err, w.osds)
			}
		}
	})
}

// TestStoppedJustNow has an OSD serve until its disk is called gone. What the cluster says of its groups then is of
// before, when this one still had the only copy.
func TestStoppedJustNow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		if err := w.ensure(w.host(), three()); err != nil {
			t.Fatal(err)
		}
		notes, err := w.records().all()
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range w.osds {
			stamp := "0.000000"
			if notes[m.UUID].Path == "/dev/c" {
				// that clock is ahead
				stamp = time.Now().UTC().Add(time.Hour / 2).Format("2006-01-02T15:04:05.000000-0700")
			}
			w.downs = append(w.downs, downStamp{m.ID, stamp})
		}
		delete(w.disks, "/dev/c")
		gone := three()
		gone.Ceph.Disks[2].Gone = true
		if err := w.ensure(w.host(), gone); err == nil || !strings.Contains(err.Error(), "has just stopped") ||
			len(w.osds) != 3 {
			t.Errorf("%v, OSDs %v", err, w.osds)
		}
		time.Sleep(time.Hour)
		if err := w.ensure(w.host(), gone); err != nil || len(w.osds) != 2 {
			t.Errorf("an hour later: %v, OSDs %v", err, w.osds)
		}
	})
}

// TestMissing reads what Ceph 18.2.7 said of one pool of two copies: with both disks, without one, without both, and
// after its manager started.
func TestMissing(t *testing.T) {
	for text, want := range map[string]string{
		`{"pg_ready":true,"pg_summary":{"num_pg_by_state":[{"name":"active+clean","num":1}],"num_pgs":1,"num_bytes":0}}`:      "",
		`{"pg_ready":true,"pg_summary":{"num_pg_by_state":[{"name":"undersized+peered","num":1}],"num_pgs":1,"num_bytes":0}}`: "",
		`{"pg_ready":true,"pg_summary":{"num_pg_by_state":[{"name":"stale+undersized+peered","num":1}],"num_pgs":1}}`:         "1 placement groups are stale+undersized+peered",
		`{"pg_ready":false,"pg_summary":{"num_pg_by_state":[],"num_pgs":0}}`:                                                  "not all placement groups have reported to the Ceph manager yet",
	} {
		var g groupSummary
		if err := json.Unmarshal([]byte(text), &g); err != nil {
			t.Fatal(err)
		}
		if got := g.missing(); got != want {
			t.Errorf("%s: got %q", text, got)
		}
	}
}

// TestGivenUp follows a person who purged the OSD of a lost disk, and purges by itself where every object has a copy
// elsewhere.
func TestGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, state := range []string{"down", "active+undersized+degraded", "undersized+degraded+peered"} {
			w := newWorld(t)
			if err := w.ensure(w.host(), three()); err != nil {
				t.Fatal(err)
			}
			delete(w.disks, "/dev/c")
			gone := three()
			gone.Ceph.Disks[2].Gone, w.groups = true, state
			if state == "down" {
				notes, err := w.records().all()
				if err != nil {
					t.Fatal(err)
				}
				w.osds = slices.DeleteFunc(w.osds, func(m member) bool { return notes[m.UUID].Path == "/dev/c" })
			}
			_ = w.ensure(w.host(), gone) // the data that is missing is told all the same
			if len(w.osds) != 2 {
				t.Errorf("%s: OSDs %v", state, w.osds)
			}
			notes, err := w.records().all()
			if err != nil || len(notes) != 2 {
				t.Errorf("%s: this host still has %v, %v", state, notes, err)
			}
		}
	})
}

// TestTwoCopies has a write wait for both copies. A pool of an earlier release that takes one alone is changed once
// all data has its copies, not while a disk is away: that would stop the site.
func TestTwoCopies(t *testing.T) {
	for copies, want := range map[int]int{1: 1, 2: 2, 3: 2, 4: 2, 5: 3} {
		if got := minSize(copies); got != want {
			t.Errorf("%d copies: a write needs %d, want %d", copies, got, want)
		}
	}
	withCoordinator(t, three(), func(s *site) {
		s.config = three()
		s.config.Ceph.Copies = 2
		if s.settle(); s.pools[0].MinSize != 2 {
			t.Fatalf("pools %v", s.pools)
		}
		s.pools[0].MinSize, s.groups = 1, "active+undersized+degraded"
		if s.settle(); s.pools[0].MinSize != 1 {
			t.Errorf("with a disk away: pools %v", s.pools)
		}
		s.groups = "active+clean+scrubbing"
		if s.settle(); s.pools[0].MinSize != 2 {
			t.Errorf("with all copies: pools %v", s.pools)
		}
	})
}

// TestMemory counts the daemons that a host has.
func TestMemory(t *testing.T) {
	for _, test := range []struct {
		config  *spec.Config
		control bool
		want    int64 // MiB
	}{{&spec.Config{}, true, 0}, {three(), true, 4096}, {three(), false, 3072}, {all(), true, 5120}} {
		if got := Memory(test.config, placedOn("id-one")(), "one", test.control, 16<<30) >> 20; got != test.want {
			t.Errorf("got %d MiB, want %d", got, test.want)
		}
	}
}

// TestHealthy tells warnings that matter from those that do not.
func TestHealthy(t *testing.T) {
	for names, healthy := range map[string]bool{
		"": true, "PG_NOT_SCRUBBED,PG_NOT_DEEP_SCRUBBED": true, "OSD_SLOW_PING_TIME_BACK": true,
		"PG_NOT_SCRUBBED,OSD_DOWN": false, "MON_DISK_LOW": false,
	} {
		checks := map[string]any{}
		for _, name := range strings.Split(names, ",") {
			if name != "" {
				checks[name] = map[string]any{"summary": map[string]string{"message": "something"}}
			}
		}
		status := map[bool]string{true: "HEALTH_OK", false: "HEALTH_WARN"}[len(checks) == 0]
		text, err := json.Marshal(map[string]any{"health": map[string]any{"status": status, "checks": checks}})
		if err != nil {
			t.Fatal(err)
		}
		c := &cluster{}
		if err := json.Unmarshal(text, c); err != nil {
			t.Fatal(err)
		}
		if err := c.healthy(); (err == nil) != healthy {
			t.Errorf("%q: %v", names, err)
		}
	}
}
