package software

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/images"
)

// releaseWith returns a release with versions of components, given as NAME=VERSION.
func releaseWith(version images.Version, components ...string) *api.Release {
	var list []images.Component
	for _, c := range components {
		name, version, _ := strings.Cut(c, "=")
		list = append(list, images.Component{Name: name, Version: version})
	}
	return &api.Release{
		Digest: images.Digest("v" + version), Name: "cloud", Version: version, Declaration: images.Declare(list),
	}
}

// simulatedHost reports each stage of an update or restart after a random delay.
type simulatedHost struct {
	*api.Host
	stage string // "", "accepted", "down" or "starting"
}

func (h *simulatedHost) advance(random *rand.Rand) {
	s := &h.Software
	setCeph := func(state api.State) {
		if c := h.Component("ceph"); c != nil {
			c.State = state
		}
	}
	switch {
	case h.stage == "" && s.Wanted != nil && s.Attempted != s.Attempt:
		h.stage = "accepted"
		s.Attempted = s.Attempt
		s.Phase = api.UpdateArmed
	case h.stage == "accepted" || h.stage == "" && h.Restart != nil:
		h.stage = "down"
		if random.IntN(2) == 0 { // a quick restart is never seen as offline
			h.Availability = api.Offline
		}
	case h.stage == "down":
		h.stage = "starting"
		h.Restart = nil
		h.Availability = api.Starting
		setCeph(api.Starting)
		if s.Phase == api.UpdateArmed {
			s.Running = s.Wanted
			s.Phase = api.UpdateTrial
			s.Trial = true
		}
	case h.stage == "starting":
		h.stage = ""
		h.Availability = api.Available
		setCeph(api.Ready)
		if s.Trial {
			s.Phase = api.UpdateCommitted
			s.Trial = false
		}
	}
}

// TestTurnAndOrder updates random sites while an operator restarts hosts at random. Two hosts with Ceph are never down
// together, no kubelet is newer than an API server, and the update ends.
func TestTurnAndOrder(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 31))
		from := releaseWith("1", "kubernetes=1.37.1", "ceph=18.2.7")
		to := releaseWith("2", fmt.Sprintf("kubernetes=1.%d.0", 36+random.IntN(3)), "ceph=18.2.8")
		site := siteState{hosts: map[string]*api.Host{}, now: time.Now()}
		u := &api.Update{State: api.Running, Release: *to, Parallelism: 1 + random.IntN(5)}
		var hosts []*simulatedHost
		var all []*api.Host
		controllers := 1 + 2*random.IntN(2)
		for i := range controllers + random.IntN(6) {
			h := &api.Host{ID: fmt.Sprint(i), Name: fmt.Sprint("h", i), Phase: api.InService, Personality: "worker"}
			h.Availability = api.Available
			h.Software.Running = from
			h.Components = []api.Component{{Name: "kubernetes", State: api.Ready}}
			if i < controllers {
				h.Personality = "controller"
			}
			if i < controllers || random.IntN(2) == 0 {
				h.Components = append(h.Components, api.Component{Name: "ceph", State: api.Ready})
			}
			site.hosts[h.ID] = h
			hosts = append(hosts, &simulatedHost{Host: h})
			all = append(all, h)
		}
		site.controllers.Active = fmt.Sprint(random.IntN(controllers))
		ordered := slices.Clone(all)
		if why := order(u, ordered); why != nil {
			t.Fatalf("seed %d: %v", seed, why)
		}
		for _, h := range ordered {
			u.Hosts = append(u.Hosts, api.HostUpdate{Host: h.ID, Name: h.Name, State: waiting})
		}
		for n := 0; u.State == api.Running; n++ {
			switch h := hosts[random.IntN(len(hosts))]; {
			case n > 5000:
				t.Fatalf("seed %d: the update does not end: %s", seed, u.Reason)
			case n < 300 && random.IntN(10) == 0:
				if h.stage == "" && h.CheckTurn("restart", all) == nil {
					h.Restart = &api.Restart{}
				}
			case random.IntN(3) == 0:
				u = stepSimulation(u, site, fmt.Sprint(n))
			default:
				h.advance(random)
			}
			if why := violation(hosts); why != "" {
				t.Fatalf("seed %d, step %d: %s", seed, n, why)
			}
		}
		if !allDone(u) {
			t.Errorf("seed %d: the update is %s: %s", seed, u.State, u.Reason)
		}
	}
}

func stepSimulation(u *api.Update, site siteState, attempt string) *api.Update {
	next, targets, _ := step(u, site, func(*api.HostUpdate) (bool, time.Duration) { return false, 0 })
	for _, t := range targets {
		h := site.hosts[t.host]
		h.Software.Target = withdrawn(h)
		if t.update {
			h.Software.Wanted = &next.Release
			h.Software.Attempt = attempt
		}
	}
	return next
}

func violation(hosts []*simulatedHost) string {
	away := func(h *simulatedHost) bool { return h.StoresData() && (h.stage == "down" || h.stage == "starting") }
	series := make([]images.Version, len(hosts))
	for i, h := range hosts {
		series[i] = h.Series("kubernetes")
	}
	for i, a := range hosts {
		for j, b := range hosts {
			newer := series[i].Compare(series[j]) > 0
			switch {
			case a != b && away(a) && away(b):
				return fmt.Sprintf("%s is %s while %s is %s", a.Name, a.stage, b.Name, b.stage)
			case newer && !a.Personality.RunsControlPlane() && b.Personality.RunsControlPlane():
				return fmt.Sprintf("the kubelet of %s is newer than the API server of %s", a.Name, b.Name)
			}
		}
	}
	return ""
}

// TestUpdateWaitsForCeph checks that Ceph's refusal holds a host back without a time limit, until it is overridden.
func TestUpdateWaitsForCeph(t *testing.T) {
	h := &api.Host{ID: "s", Name: "s", Phase: api.InService, Components: []api.Component{{Name: "ceph"}}}
	h.Availability = api.Available
	h.Stop = &api.RestartImpact{Blockers: []string{"copies are missing"}}
	site := siteState{hosts: map[string]*api.Host{"s": h}, now: time.Now()}
	u := &api.Update{State: api.Running, Release: *releaseWith("2")}
	u.Hosts = []api.HostUpdate{{Host: "s", State: waiting}}
	u = stepSimulation(u, site, "1")
	if h.Software.Wanted != nil || !strings.Contains(u.Reason, "copies are missing") {
		t.Fatalf("the update has started the host, or has the reason %q", u.Reason)
	}
	if u.ReasonCode != api.CodeBlockedByAlarm || u.BlockedBy != copiesKind {
		t.Errorf("the code is %q, and the alarm %q", u.ReasonCode, u.BlockedBy)
	}
	u.Despite = []string{copiesKind}
	u = stepSimulation(u, site, "1")
	if h.Software.Wanted == nil {
		t.Fatalf("despite the override: %s", u.Reason)
	}
	h.Software.Attempted = "1"
	h.Software.Phase = api.UpdateArmed
	overdue := func(hu *api.HostUpdate) (bool, time.Duration) {
		return site.now.Sub(hu.Progressed) > time.Hour, time.Hour
	}
	for range 48 {
		site.now = site.now.Add(time.Hour)
		u, _, _ = step(u, site, overdue)
		if u.State != api.Running {
			t.Fatalf("the update is %s while its host waits for Ceph: %s", u.State, u.Reason)
		}
	}
}

func TestSwitchoverBeforeRestart(t *testing.T) {
	c := Controllers{Active: "c0", Votes: map[string]bool{"c0": true, "c1": true, "c2": true}}
	hosts := map[string]*api.Host{}
	for id := range c.Votes {
		hosts[id] = &api.Host{ID: id, Personality: "controller", Components: []api.Component{{Name: "kubernetes"}}}
		hosts[id].Availability = api.Available
	}
	for _, test := range []struct{ restarts, want string }{{"c1", ""}, {"c0", "c2"}, {"c2", ""}} {
		hosts[test.restarts].Restart = &api.Restart{}
		if got := c.relief(hosts); got != test.want {
			t.Errorf("with a restart of %s too, %q takes over, want %q", test.restarts, got, test.want)
		}
	}
}

// TestSwitchoverBeforeRemoval covers a failover to a draining controller too, which could otherwise never leave.
func TestSwitchoverBeforeRemoval(t *testing.T) {
	c := Controllers{Active: "c0", Votes: map[string]bool{"c0": true, "c1": true, "c2": true}}
	hosts := map[string]*api.Host{}
	for id := range c.Votes {
		hosts[id] = &api.Host{ID: id, Personality: "controller"}
		hosts[id].Availability = api.Available
	}
	for _, test := range []struct{ drains, want string }{{"c1", ""}, {"c0", "c2"}, {"c2", ""}} {
		hosts[test.drains].Lock = &api.Lock{Forget: true}
		if got := c.relief(hosts); got != test.want {
			t.Errorf("with a drain of %s too, %q takes over, want %q", test.drains, got, test.want)
		}
	}
}
