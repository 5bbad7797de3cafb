package host

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/images"
)

// siteOfSix has three voters, a host with Ceph, and two workers.
func siteOfSix() (site siteState) {
	for _, name := range []string{"w1", "w0", "s0", "c0", "c1", "c2"} {
		h := &api.Host{ID: name, Name: name, Phase: api.InService, Personality: "worker"}
		h.BootID = "b1"
		h.Availability = api.Available
		switch name[0] {
		case 'c':
			h.Personality = "controller"
			site.votes = append(site.votes, &api.Member{Host: name, State: api.Voter})
		case 's':
			h.Components = []api.Component{{Name: api.Ceph}}
		}
		site.hosts = append(site.hosts, h)
	}
	return site
}

func shutdownOf(site siteState) *api.SiteShutdown {
	s := &api.SiteShutdown{ID: "7", Time: noon, Deadline: noon.Add(5 * time.Minute), Stage: api.StopWorkloads}
	s.Hosts, s.Blockers = planShutdown(site)
	return s
}

func TestShutdownPlan(t *testing.T) {
	site := siteOfSix()
	site.hosts[0].Phase = api.Installing
	site.hosts[3].Software.Phase = api.UpdateArmed
	s := shutdownOf(site)
	var got []string
	for _, m := range s.Hosts {
		got = append(got, fmt.Sprint(m.Name, " ", rank(m.Stage), " ", m.Voter))
	}
	want := []string{"w0 2 false", "c0 3 true", "c1 3 true", "c2 3 true", "s0 3 false"}
	if !slices.Equal(got, want) {
		t.Errorf("the plan is %q", got)
	}
	if !strings.Contains(api.Reasons(s.Blockers), "update of c0") {
		t.Errorf("the blockers are %v", s.Blockers)
	}
	if _, none := planShutdown(siteState{}); refuseShutdown(none, true) == nil {
		t.Error("a site without hosts shuts down")
	}
}

func TestShutdownStages(t *testing.T) {
	const stop, workers, all = api.StopWorkloads, api.PowerOffWorkers, api.PowerOffAll
	for name, test := range map[string]struct {
		stage api.ShutdownStage
		hosts string // of siteOfSix: the rank of the completed stage, or offline, restarted
		after time.Duration
		want  api.ShutdownStage
	}{
		"a worker has workloads":      {stop, "011111", time.Minute, stop},
		"all have stopped":            {stop, "111111", time.Minute, workers},
		"an offline host":             {stop, "o11111", time.Minute, workers},
		"a stop hangs":                {stop, "011111", 4 * time.Minute, workers},
		"one voter restarted":         {stop, "011r11", time.Minute, stop},
		"the power returned early":    {stop, "011rr1", time.Minute, ""},
		"the power returned late":     {stop, "000000", time.Hour, ""},
		"a worker is still on":        {workers, "2o2222", time.Minute, workers},
		"a voter has no order":        {workers, "oo2221", time.Minute, workers},
		"all have their orders":       {workers, "oo2222", time.Minute, all},
		"a worker does not power off": {workers, "2o2222", 290 * time.Second, all},
		"at the deadline":             {all, "oo2222", 5 * time.Minute, all},
		"the site has started again":  {all, "oo2rro", time.Minute, ""},
	} {
		site := siteOfSix()
		s := shutdownOf(site)
		s.Stage = test.stage
		for i, h := range site.hosts {
			switch state := test.hosts[i]; state {
			case 'o':
				h.Availability = api.Offline
			case 'r':
				h.BootID = "b2"
			default:
				h.ShutdownStage = []api.ShutdownStage{"", stop, workers}[state-'0']
			}
		}
		if got, _ := stepShutdown(s, site.hosts, noon.Add(test.after)); got != test.want {
			t.Errorf("%s: stage %q, want %q", name, got, test.want)
		}
	}
}

// answerReport returns the site's response to a report.
func answerReport(s *api.SiteShutdown, h *api.Host, now time.Time) *api.Orders {
	h.Restart = shutdownRequest(s, h, now)
	out := orders(h, nil, &api.Report{}, defaultInterval)
	orderShutdown(out, s, h, now)
	return out
}

// TestOutageWithEarlierRelease checks that a host of release 0.4 powers off only if the UPS will power it on again.
func TestOutageWithEarlierRelease(t *testing.T) {
	able := api.UPSStatus{Source: api.OnBattery, CanCycle: true}
	for name, test := range map[string]struct {
		by    string
		level images.Level
		ups   api.UPSStatus
		after time.Duration
		want  string
	}{
		"the UPS cycles":      {api.UPSActor, 0, api.UPSStatus{Source: api.OnBattery, Cycling: true}, 0, "off"},
		"it may still cycle":  {api.UPSActor, 0, able, time.Second, ""},
		"it has refused":      {api.UPSActor, 0, able, cycleLimit, "restart"},
		"it cannot cycle":     {api.UPSActor, 0, api.UPSStatus{Source: api.OnBattery}, 0, "restart"},
		"the mains are back":  {api.UPSActor, 0, api.UPSStatus{Source: api.OnMains, CanCycle: true}, 0, "restart"},
		"a current host":      {api.UPSActor, images.CurrentLevel, api.UPSStatus{}, 0, "off"},
		"an operator's order": {"ann", 0, api.UPSStatus{}, 0, "off"},
	} {
		site := siteOfSix()
		s := shutdownOf(site)
		s.By = test.by
		s.Stage = api.PowerOffWorkers
		s.Since = noon
		h := site.hosts[0]
		h.Level = test.level
		now := noon.Add(test.after)
		out := answerReport(s, h, now)
		orderOutage(out, s, h, func() api.UPSStatus { return test.ups }, now)
		got := ""
		if out.Restart != nil {
			got += "restart"
		}
		if out.Shutdown != nil {
			got += "off"
		}
		if got != test.want {
			t.Errorf("%s: the order is %q, want %q", name, got, test.want)
		}
	}
}

// TestShutdownOrder lets hosts report in any order.
func TestShutdownOrder(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		site := siteOfSix()
		s := shutdownOf(site)
		now := noon
		for steps := 0; slices.ContainsFunc(site.hosts, isOnline); steps++ {
			now = now.Add(100 * time.Millisecond)
			if next, _ := stepShutdown(s, site.hosts, now); next != s.Stage {
				s.Stage = next
				s.Since = now
			}
			h := site.hosts[random.IntN(6)]
			if steps > 2000 {
				t.Fatalf("seed %d: stuck in stage %s", seed, s.Stage)
			} else if !isOnline(h) || s.Stage == api.PowerOffAll && h.Restart == nil { // it has missed the shutdown
				if s.Stage == api.PowerOffAll {
					h.Availability = api.Offline
				}
				continue
			}
			out := answerReport(s, h, now)
			m := s.Member(h)
			if out.Restart != nil || out.SiteShutdown == nil {
				t.Fatalf("seed %d: %s gets %+v", seed, h.Name, out.HostOrders)
			}
			if out.Shutdown == nil {
				if random.IntN(3) == 0 {
					h.ShutdownStage = s.Stage
				}
				continue
			}
			for _, other := range site.hosts {
				o := s.Member(other)
				running := other.ShutdownStage == ""
				unready := o.Stage != api.PowerOffAll || rank(other.ShutdownStage) < rank(api.PowerOffWorkers)
				if isOnline(other) && (running || m.Stage == api.PowerOffAll && unready) {
					t.Fatalf("seed %d: %s powers off before %s is ready", seed, h.Name, other.Name)
				}
			}
			h.Availability = api.Offline
		}
		for _, h := range site.hosts { // the power returns, and the record is still there
			h.BootID = "b2"
			if out := answerReport(s, h, now); out.HostOrders != (api.HostOrders{}) || h.Restart != nil {
				t.Fatalf("seed %d: after its boot %s gets %+v", seed, h.Name, out.HostOrders)
			}
		}
	}
}

func isOnline(h *api.Host) bool { return h.Availability != api.Offline }

func TestShutdownSparesHostsThatMissedIt(t *testing.T) {
	site := siteOfSix()
	s := shutdownOf(site)
	missed := site.hosts[0]
	hung := site.hosts[1]
	answerReport(s, hung, noon)
	s.Stage = api.PowerOffAll
	for _, out := range []*api.Orders{answerReport(s, missed, noon), answerReport(s, hung, noon.Add(time.Hour))} {
		if out.HostOrders != (api.HostOrders{}) {
			t.Errorf("%s gets %+v", out.Host, out.HostOrders)
		}
	}
}

func TestShutdownOfAHost(t *testing.T) {
	order := func(stage api.ShutdownStage) api.HostOrders {
		return api.HostOrders{SiteShutdown: &api.ShutdownOrder{ID: "7", Stage: stage, SecondsLeft: 100}}
	}
	stop := order(api.StopWorkloads)
	last := order(api.PowerOffAll)
	last.Shutdown = &api.Restart{ID: "7", Now: true, Force: true}
	waiting := api.HostOrders{Restart: &api.Restart{ID: "6"}}
	for name, test := range map[string]struct {
		orders []api.HostOrders // a second apart
		want   string
	}{
		"the site orders it":     {[]api.HostOrders{stop, last, {}}, "off after 1s"},
		"the site is lost":       {[]api.HostOrders{stop}, "off after 1m41s"},
		"the last order is lost": {[]api.HostOrders{order(api.PowerOffWorkers)}, "off after 21s"},
		"the site is back":       {[]api.HostOrders{stop, {}}, "restart after 1s"},
		"a restart was waiting":  {[]api.HostOrders{waiting, stop}, "off after 1m42s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			files := memoryFiles{}
			began := time.Now()
			got := make(chan string, 1)
			boot := func(id string) *SiteShutdowns {
				end := func(how string) func(context.Context) error {
					return func(ctx context.Context) error {
						got <- fmt.Sprint(how, " after ", time.Since(began).Truncate(time.Second))
						<-ctx.Done()
						return nil
					}
				}
				busy := func() []string { return []string{"work"}[:max(0, 1-int(time.Since(began)/(5*time.Second)))] }
				r := restartsOf(t, files, id, busy, nil)
				r.Reboot = end("restart")
				r.PowerOff = end("off")
				s := &SiteShutdowns{Restarts: r, Files: files, Boot: id, Log: slog.New(slog.DiscardHandler),
					Stop: func(ctx context.Context) []string { <-ctx.Done(); return nil }} // it hangs
				if err := s.Load(); err != nil {
					t.Fatal(err)
				}
				return s
			}
			s := boot("b1")
			go func() { _ = s.Run(t.Context()) }()
			go func() { _ = s.Restarts.Run(t.Context()) }()
			for _, o := range test.orders {
				o := &api.Orders{HostOrders: o}
				if err := errors.Join(s.Restarts.Apply(t.Context(), o), s.Apply(t.Context(), o)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second + time.Millisecond)
			}
			if how := <-got; how != test.want {
				t.Errorf("%s: %s, want %s", name, how, test.want)
			}
			if !boot("b1").Restarts.Held() || boot("b2").Restarts.Held() {
				t.Errorf("%s: the shutdown must outlast the daemon, and not the boot", name)
			}
		})
	}
}
