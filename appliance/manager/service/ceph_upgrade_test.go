package service

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images"
)

func withCeph(series string) *api.Release {
	return &api.Release{Declaration: images.Declare([]images.Component{{Name: "ceph", Version: series + ".2.4"}})}
}

// heldSite returns a site whose controllers have committed Ceph 20. Its storage host s has Ceph 18.
func heldSite(t *testing.T, controllers ...string) *cephSite {
	s := newCephSite(t, controllers...)
	s.approve("s", "storage")
	s.f.config.Ceph.Disks = []spec.CephDisk{{Path: "/dev/a"}}
	for _, h := range s.f.hosts {
		h.Software.Running, h.Data = withCeph("20"), &api.DataStatus{OSDs: 1}
	}
	s.f.host("s").Software.Running, s.f.host("s").Monitor = withCeph("18"), &api.MonitorStatus{HasOSDs: true}
	return s
}

func TestConfirmationOfCeph(t *testing.T) {
	for want, change := range map[string]func(s *cephSite, b *api.Host){
		"20 <nil>":                     func(*cephSite, *api.Host) {},
		"no host with Ceph has":        func(s *cephSite, _ *api.Host) { s.p.Ceph.Series = "20" },
		"b has a monitor or a manager": func(_ *cephSite, b *api.Host) { b.Software.Running = withCeph("18") },
		"b is changing its release":    func(_ *cephSite, b *api.Host) { b.Software.Trial = true },
		"s is changing its release":    func(s *cephSite, _ *api.Host) { s.f.host("s").Software.Rollback = "1" },
		"s is not online":              func(s *cephSite, _ *api.Host) { s.f.host("s").Availability = api.Offline },
		"b is not ready":               func(_ *cephSite, b *api.Host) { b.Components[0].State = api.Failed },
		"an update is running":         func(s *cephSite, _ *api.Host) { s.f.rollout = true },
		"being rebuilt":                func(s *cephSite, _ *api.Host) { s.p.Rebuild = &api.Rebuild{} },
	} {
		s := heldSite(t, "a", "b", "c")
		change(s, s.f.host("b"))
		series, why := nextSeries(s.p, s.f)
		if got := fmt.Sprintf("%s %v", series, why); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
		pending := slices.ContainsFunc(operations(s.p, s.f),
			func(o api.Operation) bool { return o.Kind == api.PendingUpgrade })
		if pending != (s.p.Ceph.Series == "") {
			t.Errorf("%s: the upgrade is pending: %v", want, pending)
		}
		if reason, _ := refuseRebuild(s.p, s.f, true); pending && reason == "" {
			t.Errorf("%s: a rebuild is accepted", want)
		}
	}
}

// TestUpgradeOrder cuts the power of random hosts and loses transactions during an upgrade. No stage begins before all
// online hosts and a manager have completed the previous one, none follows the OSDs while a host can run earlier ones,
// and the upgrade ends.
func TestUpgradeOrder(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 20))
		s := heldSite(t, []string{"a", "b", "c"}[:1+2*random.IntN(2)]...)
		s.p.Ceph = api.CephVersion{Series: "20", Stage: api.CephMonitors}
		storage, stages := s.f.host("s"), []api.State{api.CephMonitors}
		for n := 0; s.p.Ceph.Stage != ""; n++ {
			switch h, choice := s.f.hosts[random.IntN(len(s.f.hosts))], random.IntN(10); {
			case n > 5000:
				t.Fatalf("seed %d: the upgrade does not end: %v", seed, upgrades(s.p, s.f))
			case choice == 0 && n < 300:
				h.Availability = api.Offline
			case choice < 5 && !online(h):
				h.Availability, h.CephStage = api.Available, ""
			case choice < 5 && h.CephSeries() == "20" && !h.Software.Trial:
				h.CephStage = s.p.Ceph.Stage
			case choice == 5 && h.Software.Trial:
				h.Software.Running, h.Software.Trial = withCeph([]string{"18", "20"}[random.IntN(2)]), false
			case choice == 5 && h.CephSeries() == "18" && s.p.Ceph.Reached(api.CephOSDs):
				h.Software.Running, h.Software.Trial = withCeph("20"), true
			case choice > 5:
				next := s.p.Clone()
				if stepCephUpgrade(next, s.f) == "" || choice == 9 {
					continue
				}
				lags := func(h *api.Host) bool {
					return online(h) && h.CephSeries() == "20" && h.CephStage != s.p.Ceph.Stage
				}
				earlier := storage.CephSeries() == "18" || storage.Software.Trial
				manages := func(h *api.Host) bool { return online(h) && h != storage }
				if slices.ContainsFunc(s.f.hosts, lags) || !slices.ContainsFunc(s.f.hosts, manages) ||
					earlier && next.Ceph.Reached(api.CephMDS) {
					t.Fatalf("seed %d: stage %q begins with %s", seed, next.Ceph.Stage, encode(s.f.hosts))
				}
				s.p, stages = next, append(stages, next.Ceph.Stage)
			}
		}
		if got := fmt.Sprint(stages, s.p.CephSeries()); got != "[monitors managers osds mds gateways completing ]20" {
			t.Fatalf("seed %d: %s", seed, got)
		}
	}
}

func TestStuckUpgrade(t *testing.T) {
	s := heldSite(t, "a")
	s.p.Ceph, s.f.host("a").CephStage = api.CephVersion{Series: "20", Stage: api.CephOSDs, Since: s.f.now}, api.CephOSDs
	early := upgrades(s.p, s.f)[0].Blocker
	s.f.now = s.f.now.Add(2 * stageTimeout)
	late := upgrades(s.p, s.f)[0].Blocker
	s.f.rollout = true
	if updating := upgrades(s.p, s.f)[0].Blocker; early+updating != "" || !strings.Contains(late, "host s has not") {
		t.Errorf("the blockers are %q, %q and %q", early, late, updating)
	}
}

func TestSeriesOfNewCluster(t *testing.T) {
	s := newCephSite(t, "a")
	a := s.f.host("a")
	s.p.Founder, a.Monitor = "a", nil
	for _, c := range [][2]images.Version{{"18", ""}, {"20", "20"}, {"18", "18"}} {
		a.Software.Running = withCeph(string(c[0]))
		if stepCephSeries(s.p, s.f); s.p.Ceph.Series != c[1] {
			t.Errorf("a founder with Ceph %s gives %+v", c[0], s.p.Ceph)
		}
	}
	a.Software.Running, a.Monitor = withCeph("20"), &api.MonitorStatus{Exists: true}
	if change := stepCephSeries(s.p, s.f); change != "" {
		t.Errorf("with an existing cluster: %s", change)
	}
}

func TestStageWaitsForBootingHost(t *testing.T) {
	for name, stage := range map[string]api.State{"b": api.CephMonitors, "s": api.CephOSDs} {
		s := heldSite(t, "a", "b", "c")
		s.p.Ceph = api.CephVersion{Series: "20", Stage: stage}
		for _, h := range s.f.hosts {
			if h.CephStage = stage; h.Name == name {
				h.CephStage, h.Monitor, h.Data = "", nil, nil
			}
		}
		if why, _ := stageBlocker(s.p, s.f); !strings.HasPrefix(why, "host "+name+" has not") {
			t.Errorf("while host %s boots, the stage %s waits for %q", name, stage, why)
		}
	}
}

func TestRestoredSiteLearnsOfConversion(t *testing.T) {
	s := heldSite(t, "a")
	if change := stepConvertedCeph(s.p, s.f); change != "" {
		t.Errorf("before the confirmation: %s", change)
	}
	s.f.host("a").CephStage = api.CephMonitors
	if stepConvertedCeph(s.p, s.f); s.p.Ceph.Series != "20" || upgrades(s.p, s.f)[0].Kind != api.Upgrade {
		t.Errorf("with converted data: %+v", s.p.Ceph)
	}
}

func TestSiteInheritsCeph(t *testing.T) {
	for running, pending := range map[string]int{"19": 0, "20": 1} {
		s := newCephSite(t, "a")
		a := s.f.host("a")
		a.Software.Running, a.CephInherited = withCeph(running), "19"
		for range 10 { // each makes one change
			step(s.p, s.f)
		}
		if s.p.Ceph != (api.CephVersion{Series: "19"}) || len(upgrades(s.p, s.f)) != pending {
			t.Errorf("with Ceph %s: %+v, %+v", running, s.p.Ceph, upgrades(s.p, s.f))
		}
		if s.p.Ceph.Series = "20"; stepInheritedCeph(s.p, s.f) != "" {
			t.Errorf("an outdated report gives %+v", s.p.Ceph)
		}
	}
}
