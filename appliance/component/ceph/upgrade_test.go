package ceph_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph"
	"roost/appliance/component/ceph/cephtest"
	"roost/appliance/component/ceph/units"
	"roost/images"
)

// upgraded returns the daemon after a boot of a release with Ceph 20.
func upgraded(w *cephtest.World, version *api.CephVersion) *ceph.Agent {
	w.PowerCut()
	h := w.NewAgent()
	h.Series = "20"
	h.Placement = func() *api.Placement {
		p := cephtest.PlacedOn("id-one")()
		p.Founder = ""
		p.Ceph = *version
		return p
	}
	return h
}

func worldWithData(t *testing.T) *cephtest.World {
	w := cephtest.NewWorld(t)
	if err := errors.Join(w.Ensure(w.NewAgent(), cephtest.AllServices()), w.CheckServices()); err != nil {
		t.Fatal(err)
	}
	w.Acts = nil
	w.Maps.Release = "reef"
	return w
}

func stageOf(a *ceph.Agent) api.State {
	var status api.ServiceStatus
	a.Report(cephtest.AllServices(), &status)
	return status.CephStage
}

// TestHeldHost checks that a host starts nothing before the confirmation, or on trial, and is ready without faults.
func TestHeldHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := worldWithData(t)
		for _, version := range []api.CephVersion{{}, {Series: "19"}, {Series: "20", Stage: api.CephOSDs}} {
			h := upgraded(w, &version)
			h.OnTrial = func() bool { return version.Stage != "" }
			if err := w.Ensure(h, cephtest.AllServices()); err != nil || len(w.Acts) > 0 || stageOf(h) != "" {
				t.Errorf("with %+v: %v, %q, stage %q", version, err, w.Acts, stageOf(h))
			}
			faults := &component.Faults{}
			for _, check := range h.Checks()[1:] { // the first is about the cluster
				if err := check.Find(t.Context(), cephtest.AllServices(), faults); err != nil ||
					len(faults.Conditions()) > 0 {
					t.Errorf("%s: %v, %v", check.Source, err, faults.Conditions())
				}
			}
			if stop, err := h.CheckStop(t.Context(), cephtest.AllServices()); err != nil ||
				len(stop.Stops)+len(stop.Blockers) > 0 {
				t.Errorf("a restart: %+v, %v", stop, err)
			}
		}
		w.Maps.Broken = "ceph-osd"
		if err := w.Ensure(upgraded(w, &api.CephVersion{}), cephtest.AllServices()); !strings.Contains(fmt.Sprint(err),
			"run ceph-osd") {
			t.Errorf("with a program that does not start: %v", err)
		}
	})
}

// TestUpgradeStages cuts the power before each action of an upgrade in turn. Each first happens in its own stage.
func TestUpgradeStages(t *testing.T) {
	want := []string{
		"monitors: start ceph-mon", "monitors: ceph osd set noout", "managers: start ceph-mgr", "osds: start ceph-osd",
		"mds: start ceph-mds", "gateways: start ceph-radosgw", "completing: ceph osd require-osd-release tentacle",
		"completing: ceph osd unset noout",
	}
	synctest.Test(t, func(t *testing.T) {
		w := worldWithData(t)
		for n, cut := 0, true; cut; n++ {
			version := api.CephVersion{Series: "20"}
			seen := map[string]bool{}
			h := upgraded(w, &version)
			w.Maps.Release = "reef"
			w.Left = n
			cut = false
			var got []string
			for _, version.Stage = range api.CephStages() {
				w.Acts = nil
				err := w.Ensure(h, cephtest.AllServices())
				if err != nil && !cut && stageOf(h) != version.Stage {
					h = upgraded(w, &version)
					cut = true
					err = w.Ensure(h, cephtest.AllServices())
				}
				if err != nil || stageOf(h) != version.Stage {
					t.Fatalf("cut %d: %v in stage %s, which is reported as %q", n, err, version.Stage, stageOf(h))
				}
				for _, act := range w.Acts {
					act, _, _ = strings.Cut(act, "@")
					if !seen[act] && (strings.HasPrefix(act, "start ") || strings.HasPrefix(act, "ceph osd ")) {
						seen[act] = true
						got = append(got, string(version.Stage)+": "+act)
					}
				}
			}
			if !slices.Equal(got, want) || w.Maps.Flags != "" {
				t.Fatalf("cut %d: flags %q after %q", n, w.Maps.Flags, got)
			}
		}
		for _, outdated := range []api.State{api.CephMonitors, ""} {
			h := upgraded(w, &api.CephVersion{Series: "20", Stage: outdated})
			if err := errors.Join(w.Ensure(h, cephtest.AllServices()), w.CheckServices()); err != nil ||
				w.Maps.Flags != "" {
				t.Errorf("a boot at stage %q after the upgrade: %v, flags %q", outdated, err, w.Maps.Flags)
			}
		}
	})
}

// TestConvertedHost checks a host whose data Ceph 20 has opened: on trial for another build, and after the restore of a
// backup from before the upgrade.
func TestConvertedHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := worldWithData(t)
		version := api.CephVersion{Series: "20", Stage: api.CephMonitors}
		earlier := images.Declare([]images.Component{{Name: "ceph", Version: "18.2.7"}})
		h := upgraded(w, &version)
		if err := errors.Join(h.CheckRelease(earlier), w.Ensure(h, cephtest.AllServices())); err != nil {
			t.Fatal(err)
		}
		h = upgraded(w, &version)
		h.OnTrial = func() bool { return true }
		if err := w.Ensure(h, cephtest.AllServices()); err != nil || stageOf(h) != api.CephMonitors {
			t.Errorf("on trial: %v, stage %q", err, stageOf(h))
		}
		h = upgraded(w, &api.CephVersion{})
		if err := h.CheckRelease(earlier); !strings.Contains(fmt.Sprint(err), "go back from 20") || stageOf(h) == "" {
			t.Errorf("after a restore: %v, stage %q", err, stageOf(h))
		}
	})
}

// TestInheritedData boots Ceph 19 or 20 on data of a release of Roost that recorded no version.
func TestInheritedData(t *testing.T) {
	for _, c := range []struct {
		marker, text     string
		series, reported images.Version
	}{
		{units.MonitorDir("one") + "/min_mon_release", "squid\n", "19", "19"},
		{units.DataDir + "/osd/ceph-0/require_osd_release", "19\n", "19", "19"},
		{units.MonitorDir("one") + "/min_mon_release", "squid\n", "20", "19"},
		{units.MonitorDir("one") + "/min_mon_release", "reef\n", "19", ""},
		{units.DataDir + "/osd/ceph-0/require_osd_release", "18\n", "20", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := worldWithData(t)
			version := api.CephVersion{}
			path := filepath.Join(w.Root, c.marker)
			err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(c.text), 0o600))
			if err != nil {
				t.Fatal(err)
			}
			var h *ceph.Agent
			for boot := range 2 { // the site may not record it before the next boot
				h = upgraded(w, &version)
				w.Acts = nil
				h.Series = c.series
				h.OnTrial = func() bool { return true }
				err := w.Ensure(h, cephtest.AllServices())
				status := api.ServiceStatus{}
				h.Report(cephtest.AllServices(), &status)
				if err != nil || status.CephInherited != c.reported || status.CephStage != "" ||
					(len(w.Acts) > 0) != (c.series == c.reported) {
					t.Fatalf("%+v, boot %d: %v, %q, %+v", c, boot, err, w.Acts, status)
				}
			}
			version.Series = c.reported
			w.Acts = nil
			if c.series == c.reported {
				if err := w.Ensure(h, cephtest.AllServices()); err != nil || len(w.Acts) > 0 || h.Opened() != c.series {
					t.Errorf("%+v, once the site has it: %v, %q, version %s", c, err, w.Acts, h.Opened())
				}
			}
		})
	}
}
