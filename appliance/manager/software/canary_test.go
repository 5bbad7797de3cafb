package software

import (
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/updater/snapshot"
)

// canarySite has one canary, w0, which commits at 12:20 and soaks until 14:20.
func canarySite(t *testing.T) *timedSite {
	s := newTimedSite(t, "w0", "w1", "w2")
	s.u.Canary = 1
	s.u.SoakSeconds = 7200
	s.u.Parallelism = 2
	return s
}

func (s *timedSite) raise(kind, entity string) *api.Alarm {
	a := &api.Alarm{State: api.Active, Raised: s.now}
	a.Kind = kind
	a.Entity = entity
	a.Text = "text"
	s.alarms = append(s.alarms, a)
	a.ID = a.AlarmID()
	return a
}

func TestSoakIgnoresOtherAlarms(t *testing.T) {
	s := canarySite(t)
	s.raise("disk-failing", "host/w0/disk/a")
	s.pass(15 * time.Minute)
	reboot := s.raise("host-offline", "host/w0")
	s.pass(8 * time.Minute)
	reboot.QuietSince = s.now
	s.raise("host-crashed", "host/w1")
	s.raise("clock-unsynchronised", "host/w0").State = api.Pending
	s.pass(time.Hour)
	s.want("w0 Mon 12:00", "running soak: the canaries soak until Mon 4 Jan 14:20 UTC")
	s.pass(time.Hour)
	s.raise("host-crashed", "host/w0")
	s.pass(time.Hour)
	s.want("w0 Mon 12:00, w1 Mon 14:20, w2 Mon 14:20", "done")
}

func TestCanaryPausesUpdate(t *testing.T) {
	for reason, fault := range map[string]func(*timedSite){
		"has the new alarm disk-errors: text": func(s *timedSite) { s.raise("disk-errors", "host/w0/disk/a") },
		"has restarted after its update to 2": func(s *timedSite) { s.hosts["w0"].BootID = "third" },
		"is failed at the end of the soak":    func(s *timedSite) { s.hosts["w0"].Availability = api.Failed },
	} {
		s := canarySite(t)
		s.pass(time.Hour)
		fault(s)
		s.pass(3 * time.Hour)
		s.want("w0 Mon 12:00", "paused : canary w0 "+reason)
		restartSoak(s.u, s.siteState)
		s.u.State = api.Running
		s.pass(3 * time.Hour)
		s.want("w0 Mon 12:00, w1 Mon 18:00, w2 Mon 18:00", "done")
	}
}

func TestAlarmFromRebootMustClear(t *testing.T) {
	s := canarySite(t)
	s.pass(15 * time.Minute)
	s.raise("unit-failed", "host/w0/unit/web")
	s.pass(10 * time.Minute)
	s.want("w0 Mon 12:00", "paused : canary w0 has the new alarm unit-failed")
}

func TestLostCanaryIsReplaced(t *testing.T) {
	s := canarySite(t)
	s.pass(time.Hour)
	delete(s.hosts, "w0")
	s.pass(3 * time.Hour)
	s.want("w0 Mon 12:00, w1 Mon 13:00, w2 Mon 15:20", "done")

	s = canarySite(t)
	s.pass(time.Hour)
	s.hosts["w0"].Software.Running = releaseWith("1")
	s.pass(0)
	s.want("w0 Mon 12:00", "paused : canary w0 has left 2; it runs 1")
	restartSoak(s.u, s.siteState)
	s.u.State = api.Running
	s.pass(3 * time.Hour)
	s.want("w0 Mon 12:00, w1 Mon 13:00, w2 Mon 15:20", "done : 2 done, 1 skipped")
}

func TestCanaryRequests(t *testing.T) {
	s := updatedSite(t, "19", "c0")
	for want, u := range map[string]api.Update{
		"no host would follow":   {Canary: 2},
		"want 0 or more":         {Canary: -1},
		"a soak of at most 168h": {SoakSeconds: 1 << 30},
	} {
		u.Release.Version = "19"
		u.DryRun = true
		plan, err := s.Start(t.Context(), store.Actor{}, &u)
		if err != nil && !strings.Contains(err.Error(), want) ||
			err == nil && !strings.Contains(strings.Join(plan.Notes, "\n"), want) {
			t.Errorf("got %+v, %v; want %q", plan, err, want)
		}
	}
	site := newTimedSite(t, "c0", "c1", "w0")
	site.u.ControllersFirst = true
	hosts := []*api.Host{site.hosts["c0"], site.hosts["c1"], site.hosts["w0"]}
	why := setCanary(site.u, &api.Update{Canary: 1}, hosts)
	if why == nil || !strings.Contains(why.Hint, "--canary 2") {
		t.Errorf("a soak between controllers of a new series: %v", why)
	}
}

// TestSoakSurvivesHandover replaces the manager during a soak. The canary keeps its state until the update has ended.
func TestSoakSurvivesHandover(t *testing.T) {
	s := updatedSite(t, "19", "c0")
	changeHosts(t, s.store, func(h *api.Host) { h.BootID = "first" }, "c1")
	want := &api.Update{Release: api.Release{Version: "19"}, Canary: 1}
	if _, err := s.Start(t.Context(), store.Actor{}, want); err != nil {
		t.Fatal(err)
	}
	s.run()
	until := s.step().SoakUntil
	s.Manager = New(Config{Store: s.store, Depot: s.config.Depot})
	if order, u := s.run(), s.step(); len(order) > 0 || until.IsZero() || !u.SoakUntil.Equal(until) {
		t.Fatalf("%v started; the soak ends at %s instead of %s", order, u.SoakUntil, until)
	}
	keeps := func() (keeps bool) {
		if err := s.releaseKeptState(t.Context()); err != nil {
			t.Fatal(err)
		}
		write(t, s.store, func(tx *store.Tx) { keeps = store.Hosts().Get(tx, "c1").Software.KeepState })
		return keeps
	}
	changeHosts(t, s.store, func(h *api.Host) { h.BootID = "another" }, "c1")
	s.wantState(api.Paused, "canary c1 has restarted")
	if !keeps() {
		t.Error("the canary of a paused update does not keep its state")
	}
	s.resume()
	s.wantState(api.Running, "the canaries soak")
	if _, err := s.Skip(t.Context(), store.Actor{}, "latest", &api.SkipRequest{Soak: true}); err != nil {
		t.Fatal(err)
	}
	s.run()
	s.wantState(api.Done, "")
	if keeps() {
		t.Error("the canary keeps its state after the update")
	}
}

func TestAgentKeepsState(t *testing.T) {
	files := &memory{files: map[string][]byte{}}
	a := newAgent(t, &engine{}, files)
	kept := func() time.Duration { return max(0, time.Until(a.KeepUntil())).Round(snapshot.Grace) }
	apply(t, a, &api.Orders{})
	if kept() != 0 {
		t.Errorf("without an order, the state is kept for %s", kept())
	}
	for _, keep := range []bool{true, false} {
		apply(t, a, &api.Orders{Target: api.Target{KeepState: keep}})
		a = newAgent(t, &engine{}, files)
		if kept() != snapshot.Grace || a.journal.KeepState != keep {
			t.Errorf("after the order %t and a restart, the state is kept for %s", keep, kept())
		}
	}
}
