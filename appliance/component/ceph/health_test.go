package ceph_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/ceph/cephtest"
	"roost/appliance/component/componenttest"
	"roost/appliance/spec"
)

// TestChecks takes a disk, the gateway and the monitor away from a cluster that works.
func TestChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := cephtest.NewWorld(t)
		h := w.NewAgent()
		config := cephtest.AllServices()
		run := func(config *spec.Config) (text string) {
			time.Sleep(time.Minute) // what the cluster said before is old
			for _, check := range h.Checks() {
				f := &component.Faults{Host: "host/1", Node: "one", Now: time.Now()}
				if err := check.Find(t.Context(), config, f); err != nil {
					text += componenttest.Failure(t, check, err)
				}
				text += componenttest.Lines(t, f.Conditions())
			}
			return text
		}
		if err := w.Ensure(h, config); err != nil {
			t.Fatal(err)
		}
		if got := run(config); got != "" {
			t.Errorf("a cluster that works has %s", got)
		}
		diskName := func(path string) string { return "S6XNNS0T" + path[len(path)-1:] }
		h.DiskName = diskName
		w.Units["ceph-osd@0.service"] = "activating"
		notes, err := w.Records().All()
		if err != nil {
			t.Fatal(err)
		}
		path := notes[w.OSDs[0].UUID].Path
		down := "major ceph-disk-down host/1/disk/" + h.DiskName(path) + ": one: "
		if got := run(config); !strings.HasPrefix(got, down+"osd.0 of disk "+path+" keeps failing") {
			t.Errorf("without disk %s there is %s", path, got)
		}
		o := notes[w.OSDs[0].UUID]
		o.Encrypted = true
		h = w.NewAgent() // a new daemon has no key
		h.DiskName = diskName
		if err := w.Records().Save(&o); err != nil {
			t.Fatal(err)
		}
		locked := "critical disk-locked host/1/disk/" + h.DiskName(path) +
			": one: the site has not issued the key of disk " + path + "\n"
		if got := run(config); !strings.HasPrefix(got, locked) {
			t.Errorf("without the key of disk %s there is %s", path, got)
		}
		if err := h.Steps(config)[0].Apply(t.Context()); err != nil { // it fetches the keys
			t.Fatal(err)
		}
		if strings.Contains(run(config), "disk-locked") {
			t.Error("the site has given the key, and the disk counts as locked")
		}
		o.Encrypted = false
		if err := w.Records().Save(&o); err != nil {
			t.Fatal(err)
		}
		w.Units["ceph-osd@0.service"] = "active"
		w.OSDs[0].Up = 0
		if got := run(config); got != down+"OSD 0 of disk "+path+" is not up\n" {
			t.Errorf("with a disk that hangs there is %s", got)
		}
		w.OSDs[0].Up = 1
		delete(w.Units, cephtest.GatewayUnit)
		if got := run(config); !strings.HasPrefix(got, "major ceph-objects-down ceph: ") {
			t.Errorf("without the gateway there is %s", got)
		}
		if got := run(cephtest.ThreeDisks()); got != "" {
			t.Errorf("a site without it misses the gateway: %s", got)
		}
		delete(w.Units, "ceph-mon@one.service")
		if got := run(cephtest.ThreeDisks()); !strings.HasPrefix(got, "critical ceph-silent ceph: ") {
			t.Errorf("without the monitor there is %s", got)
		}
	})
}
