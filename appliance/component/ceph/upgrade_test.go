package ceph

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
	"roost/images"
)

// upgraded returns the daemon after a boot of a release with Ceph 20.
func (w *world) upgraded(version *api.CephVersion) *Agent {
	w.restart()
	h := w.host()
	h.Series, h.Placement = "20", func() *api.Placement {
		p := placedOn("id-one")()
		p.Founder, p.Ceph = "", *version
		return p
	}
	return h
}

func worldWithData(t *testing.T) *world {
	w := newWorld(t)
	if err := errors.Join(w.ensure(w.host(), all()), w.whole()); err != nil {
		t.Fatal(err)
	}
	w.acts, w.maps.release = nil, "reef"
	return w
}

func stageOf(a *Agent) api.State {
	var status api.ServiceStatus
	a.Report(all(), &status)
	return status.CephStage
}

// TestHeldHost checks that a host starts nothing before the confirmation, or on trial, and is ready without faults.
func TestHeldHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := worldWithData(t)
		for _, version := range []api.CephVersion{{}, {Series: "19"}, {Series: "20", Stage: api.CephOSDs}} {
			h := w.upgraded(&version)
			h.OnTrial = func() bool { return version.Stage != "" }
			if err := w.ensure(h, all()); err != nil || len(w.acts) > 0 || stageOf(h) != "" {
				t.Errorf("with %+v: %v, %q, stage %q", version, err, w.acts, stageOf(h))
			}
			faults := &component.Faults{}
			for _, check := range h.Checks()[1:] { // the first is about the cluster
				if err := check.Find(t.Context(), all(), faults); err != nil || len(faults.Conditions()) > 0 {
					t.Errorf("%s: %v, %v", check.Source, err, faults.Conditions())
				}
			}
			if stop, err := h.CheckStop(t.Context(), all()); err != nil || len(stop.Stops)+len(stop.Blockers) > 0 {
				t.Errorf("a restart: %+v, %v", stop, err)
			}
		}
		w.maps.broken = "ceph-osd"
		if err := w.ensure(w.upgraded(&api.CephVersion{}), all()); !strings.Contains(fmt.Sprint(err), "run ceph-osd") {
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
			version, seen := api.CephVersion{Series: "20"}, map[string]bool{}
			h := w.upgraded(&version)
			w.maps.release, w.left, cut = "reef", n, false
			var got []string
			for _, version.Stage = range api.CephStages() {
				w.acts = nil
				err := w.ensure(h, all())
				if err != nil && !cut && stageOf(h) != version.Stage {
					h, cut = w.upgraded(&version), true
					err = w.ensure(h, all())
				}
				if err != nil || stageOf(h) != version.Stage {
					t.Fatalf("cut %d: %v in stage %s, which is reported as %q", n, err, version.Stage, stageOf(h))
				}
				for _, act := range w.acts {
					act, _, _ = strings.Cut(act, "@")
					if !seen[act] && (strings.HasPrefix(act, "start ") || strings.HasPrefix(act, "ceph osd ")) {
						seen[act], got = true, append(got, string(version.Stage)+": "+act)
					}
				}
			}
			if !slices.Equal(got, want) || w.maps.flags != "" {
				t.Fatalf("cut %d: flags %q after %q", n, w.maps.flags, got)
			}
		}
		for _, outdated := range []api.State{api.CephMonitors, ""} {
			h := w.upgraded(&api.CephVersion{Series: "20", Stage: outdated})
			if err := errors.Join(w.ensure(h, all()), w.whole()); err != nil || w.maps.flags != "" {
				t.Errorf("a boot at stage %q after the upgrade: %v, flags %q", outdated, err, w.maps.flags)
			}
		}
	})
}

// TestKeyTypeIsNoFault has the health of Ceph 20.2.4 with the keys of Ceph 18.
func TestKeyTypeIsNoFault(t *testing.T) {
	c, faults := &cluster{}, &component.Faults{}
	c.Health.Status, c.Health.Checks = "HEALTH_ERR", map[string]healthCheck{
		"AUTH_INSECURE_SERVICE_KEY_TYPE": {Severity: "HEALTH_ERR"},
		"AUTH_INSECURE_KEYS_ALLOWED":     {Severity: "HEALTH_WARN"},
	}
	if addHealthChecks(c, faults, true); c.healthy() != nil || !c.available() || len(faults.Conditions()) > 0 {
		t.Errorf("health %v, available %v, faults %v", c.healthy(), c.available(), faults.Conditions())
	}
	if c.Health.Checks["OSD_FULL"] = (healthCheck{Severity: "HEALTH_ERR"}); c.healthy() == nil || c.available() {
		t.Error("they hide a full OSD")
	}
}

// TestConvertedHost checks a host whose data Ceph 20 has opened: on trial for another build, and after the restore of a
// backup from before the upgrade.
func TestConvertedHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, version := worldWithData(t), api.CephVersion{Series: "20", Stage: api.CephMonitors}
		earlier := images.Declare([]images.Component{{Name: "ceph", Version: "18.2.7"}})
		h := w.upgraded(&version)
		if err := errors.Join(h.CheckRelease(earlier), w.ensure(h, all())); err != nil {
			t.Fatal(err)
		}
		h = w.upgraded(&version)
		h.OnTrial = func() bool { return true }
		if err := w.ensure(h, all()); err != nil || stageOf(h) != api.CephMonitors {
			t.Errorf("on trial: %v, stage %q", err, stageOf(h))
		}
		h = w.upgraded(&api.CephVersion{})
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
		{monitorDir("one") + "/min_mon_release", "squid\n", "19", "19"},
		{dataDir + "/osd/ceph-0/require_osd_release", "19\n", "19", "19"},
		{monitorDir("one") + "/min_mon_release", "squid\n", "20", "19"},
		{monitorDir("one") + "/min_mon_release", "reef\n", "19", ""},
		{dataDir + "/osd/ceph-0/require_osd_release", "18\n", "20", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, version := worldWithData(t), api.CephVersion{}
			path := filepath.Join(w.root, c.marker)
			err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(c.text), 0o600))
			if err != nil {
				t.Fatal(err)
			}
			var h *Agent
			for boot := range 2 { // the site may not record it before the next boot
				h, w.acts = w.upgraded(&version), nil
				h.Series, h.OnTrial = c.series, func() bool { return true }
				err, status := w.ensure(h, all()), api.ServiceStatus{}
				h.Report(all(), &status)
				if err != nil || status.CephInherited != c.reported || status.CephStage != "" ||
					(len(w.acts) > 0) != (c.series == c.reported) {
					t.Fatalf("%+v, boot %d: %v, %q, %+v", c, boot, err, w.acts, status)
				}
			}
			if version.Series, w.acts = c.reported, nil; c.series == c.reported {
				if err := w.ensure(h, all()); err != nil || len(w.acts) > 0 || h.Opened() != c.series {
					t.Errorf("%+v, once the site has it: %v, %q, version %s", c, err, w.acts, h.Opened())
				}
			}
		})
	}
}
