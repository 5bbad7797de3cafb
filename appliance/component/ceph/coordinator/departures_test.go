package coordinator_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/ceph/cephtest"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/coordinator"
	"roost/appliance/component/ceph/plan"
)

func departureOf(host string, state api.State, addresses ...string) api.Departure {
	return api.Departure{Host: "id-" + host, Name: host, State: state, Addresses: addresses}
}

func TestDrain(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		s.Grow(2)
		s.Depart(departureOf("b", api.Draining, "10.77.0.3"))
		if ops := s.Converge().Operations; len(ops) != 1 || !strings.Contains(ops[0].Blocker, "set copies: 2") ||
			s.WeightOf(3) == 0 {
			t.Errorf("with too few hosts: %+v", ops)
		}
		s.AddOSDs("d", "10.77.0.5", 1)
		if status := s.Converge(); s.WeightOf(3) != 0 || len(status.Data.Drained) > 0 || len(s.Maps.Ranges) > 0 {
			t.Errorf("while the data moves: %+v, blocklist %v", status.Data, s.Maps.Ranges)
		}
		s.Maps.Safe = true
		if data := s.Converge().Data; !slices.Equal(data.Drained, []string{"id-b"}) {
			t.Errorf("drained: %+v", data)
		}
		s.Depart()
		s.Reboot()
		if data := s.Converge().Data; s.WeightOf(3) != cephtest.Weight || len(data.Drained) > 0 {
			t.Errorf("canceled: weight %d, %+v", s.WeightOf(3), data)
		}
	})
}

func TestBlocklist(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		s.Grow(2)
		for _, own := range []string{"10.77.0.9/32", "10.77.1.3/32"} { // entries of an operator
			if err := s.ChangeRange("add", own); err != nil {
				t.Fatal(err)
			}
		}
		old := s.Placement
		s.Depart(departureOf("b", api.Blocklisting, "10.77.0.3", "fd00::3", "10.77.1.3"))
		s.Maps.Behind = true
		if data := s.Converge().Data; len(data.Blocklisted) > 0 || len(s.Maps.Ranges) != 4 {
			t.Errorf("before the OSDs have it: %+v, blocklist %v", data, s.Maps.Ranges)
		}
		s.Maps.Behind = false
		if data := s.Converge().Data; !slices.Equal(data.Blocklisted, []string{"id-b"}) {
			t.Errorf("afterwards: %+v", data)
		}
		delete(s.Maps.Ranges, "cidr:10.77.0.3:0/32")
		s.Converge()
		if len(s.Maps.Ranges) != 4 {
			t.Errorf("an entry was not restored: %v", s.Maps.Ranges)
		}
		short := time.Now().Add(time.Hour).Format(client.StampLayout)
		s.Maps.Ranges["cidr:10.77.0.3:0/32"] = short
		s.Converge()
		if s.Maps.Ranges["cidr:10.77.0.3:0/32"] <= short {
			t.Errorf("an entry was not extended: %v", s.Maps.Ranges)
		}
		old, s.Placement = s.Placement, old
		s.Converge()
		if len(s.Maps.Ranges) != 4 {
			t.Errorf("a replaced coordinator left %v", s.Maps.Ranges)
		}
		s.Placement = old
		s.Depart(departureOf("b", api.Removed, "fd00::3"))
		want := []string{"cidr:10.77.0.9:0/32", "cidr:10.77.1.3:0/32", "cidr:[fd00::3]:0/128"}
		s.Converge()
		if !slices.Equal(slices.Sorted(maps.Keys(s.Maps.Ranges)), want) {
			t.Errorf("with addresses in use again: %v", s.Maps.Ranges)
		}
	})
}

// TestBlocklistAfterRebuild lifts an entry that is older than the monitors' database.
func TestBlocklistAfterRebuild(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		s.Depart(departureOf("b", api.Removed, "10.77.0.3"))
		s.Converge()
		s.Maps.Ledger = ""
		s.Reboot()
		s.Converge()
		s.Depart(departureOf("b", api.Removed))
		s.Converge()
		if len(s.Maps.Ranges) > 0 {
			t.Errorf("with the address in use again: %v", s.Maps.Ranges)
		}
	})
}

func TestRemoveHost(t *testing.T) {
	removing := departureOf("b", api.Removing, "10.77.0.3")
	for name, test := range map[string]struct {
		change  func(*cephtest.Site, *api.Departure)
		osds    int
		blocker string
	}{
		"dead":    {func(s *cephtest.Site, _ *api.Departure) { s.SetUp("b", 0) }, 4, ""},
		"running": {func(*cephtest.Site, *api.Departure) {}, 4, ""},
		"running with the last copy": {
			func(s *cephtest.Site, _ *api.Departure) { s.Maps.Needed = true }, 5, "still running",
		},
		"dead with the last copy": {
			func(s *cephtest.Site, _ *api.Departure) { s.SetUp("b", 0); s.Groups = "down" }, 5, "ceph osd purge 3",
		},
		"running at another address": {
			func(_ *cephtest.Site, d *api.Departure) { d.Addresses = nil }, 5, "power that host off",
		},
		"replaced":   {func(s *cephtest.Site, d *api.Departure) { s.SetUp("b", 0); d.Replaced = true }, 5, ""},
		"moved disk": {func(s *cephtest.Site, _ *api.Departure) { s.SetUp("b", 0); s.Place(3, "c") }, 5, ""},
	} {
		t.Run(name, func(t *testing.T) {
			cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
				s.Grow(2)
				d := removing
				test.change(s, &d)
				s.Depart(d)
				status := s.Converge()
				blocked := test.blocker != ""
				if len(s.OSDs) != test.osds || blocked == slices.Contains(status.Data.Removed, "id-b") ||
					!strings.Contains(fmt.Sprint(status.Operations), test.blocker) ||
					slices.Contains(s.Maps.Buckets, "b") != (blocked || d.Replaced) {
					t.Errorf("OSDs %v, buckets %v, %+v, %+v", s.OSDs, s.Maps.Buckets, status.Data, status.Operations)
				}
				if test.osds == 4 {
					s.WantAlarm("ceph-too-few-hosts", "add a host with disks, or set copies: 2")
				}
			})
		})
	}
}

// TestKeepDisks leaves the OSDs of a host that is to be reinstalled.
func TestKeepDisks(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		s.Grow(2)
		s.SetUp("b", 0)
		d := departureOf("b", api.Removing, "10.77.0.3")
		d.KeepDisks = true
		s.OSDs[3].State = []string{"noup"}
		s.Depart(d)
		s.Converge()
		if len(s.OSDs) != 5 || len(s.OSDs[3].State) > 0 || len(s.Maps.Ranges) != 1 {
			t.Errorf("OSDs %v, blocklist %v", s.OSDs, s.Maps.Ranges)
		}
	})
}

// TestRemoveReinstalledHost keeps the OSDs of a forgotten host down, although its predecessor had kept them.
func TestRemoveReinstalledHost(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		s.Grow(2)
		s.Depart(api.Departure{Host: "former", Name: "b", State: api.Removed, KeepDisks: true, Replaced: true},
			departureOf("b", api.Removing, "10.77.0.3"))
		s.Converge()
		if len(s.OSDs) != 4 || strings.Contains(fmt.Sprint(s.Acts), "unset-group") {
			t.Errorf("OSDs %v after %q", s.OSDs, s.Acts)
		}
	})
}

// TestForgottenHostLosesUsers has the coordinator remove the users of a host's daemons.
func TestForgottenHostLosesUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := cephtest.Founded(t, cephtest.ThreeDisks())
		p := cephtest.MonitorsOn("two")
		p.Managers = p.Monitors
		p.Departures = []api.Departure{{Host: "id-one", Name: "one", State: api.Removing}}
		err := coordinator.RevokeUsers(t.Context(),
			&coordinator.Term{Plan: plan.Plan{Placement: p}, Client: &client.Client{Machine: w}})
		if err != nil || strings.Contains(w.Users, "[mgr.one]") {
			t.Fatalf("got %v, users %s", err, w.Users)
		}
	})
}
