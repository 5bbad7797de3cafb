package software

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// timedSite runs an update by the minute. Its hosts take their expected duration, and those in slow twice that.
type timedSite struct {
	siteState
	t         *testing.T
	u         *api.Update
	slow      map[string]bool
	handovers []time.Time
}

// newTimedSite returns a site at noon whose hosts take 20 minutes. Names that begin with c are controllers.
func newTimedSite(t *testing.T, names ...string) *timedSite {
	s := &timedSite{t: t, slow: map[string]bool{}}
	s.now = time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)
	s.hosts = map[string]*api.Host{}
	s.controllers.Votes = map[string]bool{}
	s.u = &api.Update{State: api.Running, Release: *releaseWith("2"), Parallelism: 1}
	for _, name := range names {
		h := &api.Host{ID: name, Name: name, Phase: api.InService, Personality: "worker"}
		h.Availability = api.Available
		h.Software.Running = releaseWith("1")
		h.BootID = "first"
		if name[0] == 'c' {
			h.Personality = "controller"
			s.controllers.Active = name
			s.controllers.Votes[name] = true
		}
		s.hosts[name] = h
		s.u.Hosts = append(s.u.Hosts, api.HostUpdate{Host: name, Name: name, State: waiting, ExpectedSeconds: 1200})
	}
	if len(s.controllers.Votes) < 3 {
		s.controllers.Votes = nil
	}
	return s
}

func (s *timedSite) setWindow(from, to, zone string) {
	config := spec.SiteConfig{Updates: &spec.Updates{Window: &spec.Window{From: from, To: to, TimeZone: zone}}}
	s.window, s.windowError = config.UpdateSchedule()
}

// pass steps the update each minute for a time, or until it is done.
func (s *timedSite) pass(d time.Duration) {
	for end := s.now.Add(d); ; s.now = s.now.Add(time.Minute) {
		for _, hu := range s.u.Hosts {
			takes := hu.Expected()
			if s.slow[hu.Host] {
				takes *= 2
			}
			if h := s.hosts[hu.Host]; hu.State == running && s.now.Sub(hu.Started) >= takes {
				h.Software.Running = &s.u.Release
				h.BootID = "second"
			}
		}
		for again := true; again; {
			next, targets, successor := step(s.u, s.siteState, func(*api.HostUpdate) (bool, time.Duration) {
				return false, 0
			})
			for _, t := range targets {
				if h := s.hosts[t.host]; t.update {
					h.Software.Attempt = "a"
				} else {
					h.Software.Attempt = ""
				}
			}
			if successor != "" {
				s.controllers.Active = successor
				s.handovers = append(s.handovers, s.now)
			}
			s.u = next
			again = len(targets) > 0 || successor != ""
		}
		if !s.now.Before(end) || s.u.State == api.Done {
			return
		}
	}
}

// want checks the day and time at which each host has started, and a part of "STATE WAITSFOR: REASON".
func (s *timedSite) want(starts, state string) {
	s.t.Helper()
	var got []string
	for _, hu := range s.u.Hosts {
		if hu.State != waiting {
			got = append(got, hu.Name+" "+hu.Started.Format("Mon 15:04"))
		}
	}
	text := fmt.Sprintf("%s %s: %s", s.u.State, s.u.WaitsFor, s.u.Reason)
	if strings.Join(got, ", ") != starts || !strings.Contains(text, state) {
		s.t.Fatalf("started: %s\n%s\nwant %s\n%s", strings.Join(got, ", "), text, starts, state)
	}
}

func TestWindowClosesInMidUpdate(t *testing.T) {
	s := newTimedSite(t, "w0", "w1", "w2")
	s.setWindow("23:30", "00:15", "")
	s.slow["w1"] = true
	s.pass(time.Hour)
	s.want("", "running window: waiting for the update window that opens Mon 4 Jan 23:30 UTC")
	s.pass(12 * time.Hour)
	s.want("w0 Mon 23:30, w1 Mon 23:50", "running window: waiting for the update window that opens Tue")
	if s.u.Hosts[1].State != done {
		t.Error("the window has interrupted w1")
	}
	s.pass(24 * time.Hour)
	s.want("w0 Mon 23:30, w1 Mon 23:50, w2 Tue 23:30", "done : ")
}

func TestControllersShareOneWindow(t *testing.T) {
	s := newTimedSite(t, "w0", "c0", "c1", "c2")
	s.setWindow("22:00", "23:10", "")
	s.slow["c0"] = true
	s.slow["c1"] = true
	s.pass(48 * time.Hour)
	s.want("w0 Mon 22:00, c0 Tue 22:00, c1 Tue 22:40, c2 Tue 23:20", "done")
}

func TestNothingHappensOutsideWindow(t *testing.T) {
	s := newTimedSite(t, "w0", "c0", "c1", "c2")
	s.setWindow("22:00", "23:00", "")
	s.u.Hosts = slices.Delete(s.u.Hosts, 1, 3)
	s.u.Despite = []string{offlineKind}
	s.hosts["w0"].Availability = api.Offline
	s.pass(time.Hour)
	s.hosts["w0"].Availability = api.Available
	s.pass(24 * time.Hour)
	s.want("w0 Mon 22:00, c2 Mon 22:20", "done")
	if len(s.handovers) != 1 || s.handovers[0].Hour() != 22 {
		t.Errorf("handovers at %v", s.handovers)
	}
}

func TestUnusableWindowBlocks(t *testing.T) {
	s := newTimedSite(t, "w0")
	s.setWindow("22:00", "22:20", "Nowhere")
	s.pass(0)
	s.want("", `running : cannot use time zone "Nowhere"`)
	s.setWindow("22:00", "22:20", "")
	s.pass(24 * time.Hour)
	s.want("", "running : the update window is too short for host w0, with about 20 minutes")
	s.u.Now = true
	s.pass(time.Hour)
	s.want("w0 Tue 12:00", "done")
}

func TestUndoIgnoresWindow(t *testing.T) {
	s := newTimedSite(t, "w0")
	s.setWindow("22:00", "23:00", "")
	s.u.Undoes = "earlier"
	s.u.Undone.Release = s.hosts["w0"].Software.Running.Digest
	if targets, _, blocked := start(s.u, s.siteState); len(targets) != 1 {
		t.Errorf("the undo waits: %s", blocked.reason)
	}
}

// TestRandomSchedules updates random sites around a change of summer time. Each host runs within the window, the
// controllers follow each other, no host starts during the soak, and the forecast was right to the minute.
func TestRandomSchedules(t *testing.T) {
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 36))
		names := []string{"w0", "w1", "w2", "w3", "w4", "c0", "c1", "c2"}[random.IntN(5) : 6+2*random.IntN(2)]
		s := newTimedSite(t, names...)
		change := time.Date(2027, 3, 28+217*random.IntN(2), 1, 0, 0, 0, time.UTC) // or 31 October
		s.now = change.Add(-time.Duration(random.IntN(600)) * time.Minute)
		from := 22 + random.IntN(5)
		s.setWindow(fmt.Sprintf("%d:15", from%24), fmt.Sprintf("%d:45", (from+2)%24), "Europe/Berlin")
		s.u.Parallelism = 1 + random.IntN(3)
		s.u.Canary = random.IntN(len(names))
		s.u.SoakSeconds = 60 * (1 + random.IntN(90))
		for i := range s.u.Hosts {
			s.u.Hosts[i].ExpectedSeconds = 60 * (5 + random.IntN(40))
		}
		plan := *s.u
		plan.Hosts = slices.Clone(plan.Hosts)
		forecast(&plan, s.siteState)
		s.pass(10 * 24 * time.Hour)
		if !allDone(s.u) {
			t.Fatalf("seed %d: the update is %s: %s", seed, s.u.State, s.u.Reason)
		}
		for i, hu := range s.u.Hosts {
			at, _ := s.window.Next(hu.Started, took(&hu))
			before := s.u.Hosts[max(0, i-1)]
			switch {
			case !at.Equal(hu.Started):
				t.Errorf("seed %d: %s ran from %s to %s, outside the window", seed, hu.Name, hu.Started, hu.Finished)
			case hu.Name > "c0" && hu.Name < "w" && hu.Canary == before.Canary && !hu.Started.Equal(before.Finished):
				t.Errorf("seed %d: %s started %s after %s", seed, hu.Name, hu.Started.Sub(before.Finished), before.Name)
			case hu.Canary != (i < s.u.Canary):
				t.Errorf("seed %d: %s is a canary: %t", seed, hu.Name, hu.Canary)
			case !hu.Canary && slices.ContainsFunc(s.u.Hosts, func(c api.HostUpdate) bool {
				return c.Canary && hu.Started.Sub(c.Finished) < s.u.Soak()
			}):
				t.Errorf("seed %d: %s started during the soak", seed, hu.Name)
			case !plan.Hosts[i].ExpectedStart.Equal(hu.Started) || plan.Hosts[i].Canary != hu.Canary:
				t.Errorf("seed %d: %s started at %s, and the plan was %+v", seed, hu.Name, hu.Started, plan.Hosts[i])
			}
		}
	}
}

func TestEstimates(t *testing.T) {
	start := time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)
	var past []*api.Update
	for _, seconds := range []time.Duration{1, 1, 1, 301, 9000, 200} {
		past = append(past, &api.Update{Hosts: []api.HostUpdate{
			{Host: "old", State: done, Started: start, Finished: start.Add(seconds * time.Second)},
			{Host: "new", State: failed, Started: start, Finished: start.Add(time.Hour)},
		}})
	}
	u := &api.Update{Hosts: []api.HostUpdate{{Host: "old"}, {Host: "new"}}}
	if got := expected(u, &u.Hosts[0]); got != defaultDuration {
		t.Errorf("without a history: %s", got)
	}
	estimate(u, past)
	if own, other := expected(u, &u.Hosts[0]), expected(u, &u.Hosts[1]); own != 6*time.Minute || other != own {
		t.Errorf("got %s and %s", own, other)
	}
}

func TestRateNote(t *testing.T) {
	s := newTimedSite(t, "w0")
	h := s.hosts["w0"]
	note := func(rate int64) string { return strings.Join(rateNotes(s.u, []*api.Host{h}, rate), "") }
	if note(0) != "" || !strings.Contains(note(8000), "100 MB take 3h28m20s; roost update stage") {
		t.Errorf("without a limit: %q; with 64kbit: %q", note(0), note(8000))
	}
	h.Software.Stage = &api.StageOrder{ID: "a", Release: s.u.Release.Digest}
	for _, progress := range []int{99, 100} {
		h.Software.Staged = &api.StageStatus{ID: "a", Progress: progress}
		if (note(8000) == "") != (progress == 100) {
			t.Errorf("with %d %% staged: %q", progress, note(8000))
		}
	}
}

func TestForecastHasReasonBeforeFirstStep(t *testing.T) {
	for from, waitsFor := range map[string]string{"11:00": "", "22:00": api.WaitsForWindow} {
		s := newTimedSite(t, "w0")
		s.setWindow(from, "23:00", "")
		plan := *s.u
		plan.Hosts = slices.Clone(plan.Hosts)
		forecast(&plan, s.siteState)
		s.pass(0)
		if plan.WaitsFor != waitsFor || plan.Reason != s.u.Reason {
			t.Errorf("from %s: waits for %q, because %q; want %q", from, plan.WaitsFor, plan.Reason, s.u.Reason)
		}
	}
}
