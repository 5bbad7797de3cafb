package osd_test

import (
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

// startedSince returns the units that were started since act n.
func startedSince(w *cephtest.World, n int) (units []string) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	for _, act := range w.Acts[n:] {
		if unit, ok := strings.CutPrefix(act, "start "); ok {
			units = append(units, strings.TrimSuffix(unit, ".service"))
		}
	}
	return units
}

// TestCopiesRestartNothing changes the number of copies at run time.
func TestCopiesRestartNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := cephtest.NewWorld(t)
		h := w.NewAgent()
		c := cephtest.AllServices()
		c.Ceph.Copies = 1
		if err := w.Ensure(h, c); err != nil {
			t.Fatal(err)
		}
		done := len(w.Acts)
		time.Sleep(time.Minute)
		if err := w.Ensure(h, cephtest.AllServices()); err != nil {
			t.Fatal(err)
		}
		if got := startedSince(w, done); len(got) > 0 {
			t.Errorf("restarted %q", got)
		}
		if size := w.Options["osd_pool_default_size"]["value"]; size != "3" || w.Pools[0].Size != 3 {
			t.Errorf("default size %s, pool %+v", size, w.Pools[0])
		}
	})
}

// TestRestartAwaitsCreation restarts no OSD while this host or another one creates one.
func TestRestartAwaitsCreation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := cephtest.NewWorld(t)
		h := w.NewAgent()
		c := cephtest.ThreeDisks()
		if err := w.Ensure(h, c); err != nil {
			t.Fatal(err)
		}
		done := len(w.Acts)
		time.Sleep(time.Minute)
		if err := os.Remove(filepath.Join(w.Root, units.SettingsFile)); err != nil { // it is written again
			t.Fatal(err)
		}
		w.OSDs = append(w.OSDs, client.OSD{ID: 3, In: 1, State: []string{"new"}})
		c.Ceph.Disks = append(c.Ceph.Disks, spec.CephDisk{Path: "/dev/d"})
		ended := make(chan error)
		go func() { ended <- w.Ensure(h, c) }()
		time.Sleep(time.Minute)
		want := []string{"ceph-mon@one", "ceph-mgr@one", "ceph-osd-make@4", "ceph-osd@4"}
		if got := startedSince(w, done); !slices.Equal(got, want) {
			t.Errorf("while another host creates an OSD: started %q", got)
		}
		w.Mu.Lock()
		w.OSDs[3] = client.OSD{ID: 3, In: 1, Up: 1}
		w.Units["ceph-osd@3.service"] = "active"
		w.Mu.Unlock()
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
		got := startedSince(w, done)[len(want):]
		slices.Sort(got)
		if !slices.Equal(got, []string{"ceph-osd@0", "ceph-osd@1", "ceph-osd@2"}) {
			t.Errorf("afterwards: started %q", got)
		}
	})
}
