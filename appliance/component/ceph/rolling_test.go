package ceph

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/spec"
)

// starts returns the units that were started since act n.
func (w *world) starts(n int) (units []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, act := range w.acts[n:] {
		if unit, ok := strings.CutPrefix(act, "start "); ok {
			units = append(units, strings.TrimSuffix(unit, ".service"))
		}
	}
	return units
}

// TestCopiesRestartNothing changes the number of copies at run time.
func TestCopiesRestartNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		h, c := w.host(), all()
		c.Ceph.Copies = 1
		if err := w.ensure(h, c); err != nil {
			t.Fatal(err)
		}
		done := len(w.acts)
		time.Sleep(time.Minute)
		if err := w.ensure(h, all()); err != nil {
			t.Fatal(err)
		}
		if got := w.starts(done); len(got) > 0 {
			t.Errorf("restarted %q", got)
		}
		if size := w.options["osd_pool_default_size"]["value"]; size != "3" || w.pools[0].Size != 3 {
			t.Errorf("default size %s, pool %+v", size, w.pools[0])
		}
	})
}

// TestRestartAwaitsCreation restarts no OSD while this host or another one creates one.
func TestRestartAwaitsCreation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		h, c := w.host(), three()
		if err := w.ensure(h, c); err != nil {
			t.Fatal(err)
		}
		done := len(w.acts)
		time.Sleep(time.Minute)
		if err := os.Remove(filepath.Join(w.root, settingsFile)); err != nil { // it is written again
			t.Fatal(err)
		}
		w.osds = append(w.osds, member{ID: 3, In: 1, State: []string{"new"}})
		c.Ceph.Disks = append(c.Ceph.Disks, spec.CephDisk{Path: "/dev/d"})
		ended := make(chan error)
		go func() { ended <- w.ensure(h, c) }()
		time.Sleep(time.Minute)
		want := []string{"ceph-mon@one", "ceph-mgr@one", "ceph-osd-make@4", "ceph-osd@4"}
		if got := w.starts(done); !slices.Equal(got, want) {
			t.Errorf("while another host creates an OSD: started %q", got)
		}
		w.mu.Lock()
		w.osds[3], w.units["ceph-osd@3.service"] = member{ID: 3, In: 1, Up: 1}, "active"
		w.mu.Unlock()
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
		got := w.starts(done)[len(want):]
		if slices.Sort(got); !slices.Equal(got, []string{"ceph-osd@0", "ceph-osd@1", "ceph-osd@2"}) {
			t.Errorf("afterwards: started %q", got)
		}
	})
}

// checkMarkedOut demands that each OSD was marked out before its first start.
func (w *world) checkMarkedOut() {
	for _, m := range w.osds {
		out := slices.Index(w.acts, "ceph osd out "+osdName(m.ID))
		if out < 0 || out > slices.Index(w.acts, "start "+(&osd{ID: m.ID}).unit().Name) {
			w.t.Errorf("OSD %d started while it was in: %q", m.ID, w.acts)
		}
	}
}
