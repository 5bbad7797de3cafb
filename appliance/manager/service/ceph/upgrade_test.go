package ceph

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/manager/service/site"
	"roost/appliance/manager/service/site/sitetest"
	"roost/appliance/spec"
	"roost/images"
)

// heldSite returns a site whose controllers have committed Ceph 20. Its storage host s has Ceph 18.
func heldSite(t *testing.T, controllers ...string) *sitetest.Cluster {
	s := newCephSite(t, controllers...)
	s.Approve("s", "storage")
	s.Facts.Config.Ceph.Disks = []spec.CephDisk{{Path: "/dev/a"}}
	for _, h := range s.Facts.Hosts {
		h.Software.Running = sitetest.WithCeph("20")
		h.Data = &api.DataStatus{OSDs: 1}
	}
	s.Facts.Host("s").Software.Running = sitetest.WithCeph("18")
	s.Facts.Host("s").Monitor = &api.MonitorStatus{HasOSDs: true}
	return s
}

func TestConfirmationOfCeph(t *testing.T) {
	for want, change := range map[string]func(s *sitetest.Cluster, b *api.Host){
		"20 <nil>":              func(*sitetest.Cluster, *api.Host) {},
		"no host with Ceph has": func(s *sitetest.Cluster, _ *api.Host) { s.Placement.Ceph.Series = "20" },
		"b has a monitor or a manager": func(_ *sitetest.Cluster, b *api.Host) {
			b.Software.Running = sitetest.WithCeph("18")
		},
		"b is changing its release": func(_ *sitetest.Cluster, b *api.Host) { b.Software.Trial = true },
		"s is changing its release": func(s *sitetest.Cluster,
			_ *api.Host) {
			s.Facts.Host("s").Software.Rollback = "1"
		},
		"s is not online": func(s *sitetest.Cluster,
			_ *api.Host) {
			s.Facts.Host("s").Availability = api.Offline
		},
		"b is not ready":       func(_ *sitetest.Cluster, b *api.Host) { b.Components[0].State = api.Failed },
		"an update is running": func(s *sitetest.Cluster, _ *api.Host) { s.Facts.Rollout = true },
		"being rebuilt":        func(s *sitetest.Cluster, _ *api.Host) { s.Placement.Rebuild = &api.Rebuild{} },
	} {
		s := heldSite(t, "a", "b", "c")
		change(s, s.Facts.Host("b"))
		series, why := NextSeries(s.Placement, s.Facts)
		if got := fmt.Sprintf("%s %v", series, why); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
		pending := slices.ContainsFunc(Upgrades(s.Placement, s.Facts),
			func(o api.Operation) bool { return o.Kind == api.PendingUpgrade })
		if pending != (s.Placement.Ceph.Series == "") {
			t.Errorf("%s: the upgrade is pending: %v", want, pending)
		}
		if reason, _ := refuseRebuild(s.Placement, s.Facts, true); pending && reason == "" {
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
		s.Placement.Ceph = api.CephVersion{Series: "20", Stage: api.CephMonitors}
		storage := s.Facts.Host("s")
		stages := []api.State{api.CephMonitors}
		for n := 0; s.Placement.Ceph.Stage != ""; n++ {
			switch h, choice := s.Facts.Hosts[random.IntN(len(s.Facts.Hosts))], random.IntN(10); {
			case n > 5000:
				t.Fatalf("seed %d: the upgrade does not end: %v", seed, Upgrades(s.Placement, s.Facts))
			case choice == 0 && n < 300:
				h.Availability = api.Offline
			case choice < 5 && !site.Online(h):
				h.Availability = api.Available
				h.CephStage = ""
			case choice < 5 && h.CephSeries() == "20" && !h.Software.Trial:
				h.CephStage = s.Placement.Ceph.Stage
			case choice == 5 && h.Software.Trial:
				h.Software.Running = sitetest.WithCeph([]string{"18", "20"}[random.IntN(2)])
				h.Software.Trial = false
			case choice == 5 && h.CephSeries() == "18" && s.Placement.Ceph.Reached(api.CephOSDs):
				h.Software.Running = sitetest.WithCeph("20")
				h.Software.Trial = true
			case choice > 5:
				next := s.Placement.Clone()
				if stepUpgrade(next, s.Facts) == "" || choice == 9 {
					continue
				}
				lags := func(h *api.Host) bool {
					return site.Online(h) && h.CephSeries() == "20" && h.CephStage != s.Placement.Ceph.Stage
				}
				earlier := storage.CephSeries() == "18" || storage.Software.Trial
				manages := func(h *api.Host) bool { return site.Online(h) && h != storage }
				if slices.ContainsFunc(s.Facts.Hosts, lags) || !slices.ContainsFunc(s.Facts.Hosts, manages) ||
					earlier && next.Ceph.Reached(api.CephMDS) {
					t.Fatalf("seed %d: stage %q begins with %s", seed, next.Ceph.Stage, sitetest.Encode(s.Facts.Hosts))
				}
				s.Placement = next
				stages = append(stages, next.Ceph.Stage)
			}
		}
		got := fmt.Sprint(stages, s.Placement.CephSeries())
		if got != "[monitors managers osds mds gateways completing ]20" {
			t.Fatalf("seed %d: %s", seed, got)
		}
	}
}

func TestStuckUpgrade(t *testing.T) {
	s := heldSite(t, "a")
	s.Placement.Ceph = api.CephVersion{Series: "20", Stage: api.CephOSDs,
		Since: s.Facts.Now}
	s.Facts.Host("a").CephStage = api.CephOSDs
	early := Upgrades(s.Placement, s.Facts)[0].Blocker
	s.Facts.Now = s.Facts.Now.Add(2 * stageTimeout)
	late := Upgrades(s.Placement, s.Facts)[0].Blocker
	s.Facts.Rollout = true
	if updating := Upgrades(s.Placement, s.Facts)[0].Blocker; early+updating != "" ||
		!strings.Contains(late, "host s has not") {
		t.Errorf("the blockers are %q, %q and %q", early, late, updating)
	}
}

func TestSeriesOfNewCluster(t *testing.T) {
	s := newCephSite(t, "a")
	a := s.Facts.Host("a")
	s.Placement.Founder = "a"
	a.Monitor = nil
	for _, c := range [][2]images.Version{{"18", ""}, {"20", "20"}, {"18", "18"}} {
		a.Software.Running = sitetest.WithCeph(string(c[0]))
		stepSeries(s.Placement, s.Facts)
		if s.Placement.Ceph.Series != c[1] {
			t.Errorf("a founder with Ceph %s gives %+v", c[0], s.Placement.Ceph)
		}
	}
	a.Software.Running = sitetest.WithCeph("20")
	a.Monitor = &api.MonitorStatus{Exists: true}
	if change := stepSeries(s.Placement, s.Facts); change != "" {
		t.Errorf("with an existing cluster: %s", change)
	}
}

func TestStageWaitsForBootingHost(t *testing.T) {
	for name, stage := range map[string]api.State{"b": api.CephMonitors, "s": api.CephOSDs} {
		s := heldSite(t, "a", "b", "c")
		s.Placement.Ceph = api.CephVersion{Series: "20", Stage: stage}
		for _, h := range s.Facts.Hosts {
			h.CephStage = stage
			if h.Name == name {
				h.CephStage = ""
				h.Monitor = nil
				h.Data = nil
			}
		}
		if why, _ := stageBlocker(s.Placement, s.Facts); !strings.HasPrefix(why, "host "+name+" has not") {
			t.Errorf("while host %s boots, the stage %s waits for %q", name, stage, why)
		}
	}
}

func TestRestoredSiteLearnsOfConversion(t *testing.T) {
	s := heldSite(t, "a")
	if change := stepConverted(s.Placement, s.Facts); change != "" {
		t.Errorf("before the confirmation: %s", change)
	}
	s.Facts.Host("a").CephStage = api.CephMonitors
	stepConverted(s.Placement, s.Facts)
	if s.Placement.Ceph.Series != "20" ||
		Upgrades(s.Placement, s.Facts)[0].Kind != api.Upgrade {
		t.Errorf("with converted data: %+v", s.Placement.Ceph)
	}
}

func TestSiteInheritsCeph(t *testing.T) {
	for running, pending := range map[string]int{"19": 0, "20": 1} {
		s := newCephSite(t, "a")
		a := s.Facts.Host("a")
		a.Software.Running = sitetest.WithCeph(running)
		a.CephInherited = "19"
		for range 10 { // each makes one change
			Step(s.Placement, s.Facts)
		}
		if s.Placement.Ceph != (api.CephVersion{Series: "19"}) || len(Upgrades(s.Placement, s.Facts)) != pending {
			t.Errorf("with Ceph %s: %+v, %+v", running, s.Placement.Ceph, Upgrades(s.Placement, s.Facts))
		}
		s.Placement.Ceph.Series = "20"
		if stepInherited(s.Placement, s.Facts) != "" {
			t.Errorf("an outdated report gives %+v", s.Placement.Ceph)
		}
	}
}
