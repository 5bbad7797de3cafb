package campaign

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/test/scenario"
)

// simulation is a fleet whose sites answer at random, with a share that fails.
type simulation struct {
	*rand.Rand
	World
	c       api.Campaign
	steps   []api.CampaignSite
	sites   map[string]*Site
	failing float64
	begun   map[string]int
}

func newSimulation(t *testing.T, random *rand.Rand) *simulation {
	s := &simulation{Rand: random, sites: map[string]*Site{}, begun: map[string]int{}}
	s.Now = time.Unix(1e9, 0)
	s.failing = []float64{0, 0, 0.05, 0.5, 1}[random.IntN(5)]
	s.HubStart = s.Now
	s.Site = func(id string) Site { return *s.sites[id] }
	var candidates []Candidate
	for i := range 1 + random.IntN(120) {
		id := fmt.Sprint(i)
		s.sites[id] = &Site{Connected: i%3 < 2 || random.IntN(3) > 0}
		connected := s.sites[id].Connected
		candidates = append(candidates, Candidate{id, id, connected && random.IntN(40) == 0, connected})
	}
	options := api.CampaignOptions{SoakSeconds: 600, Parallelism: 1 + random.IntN(20),
		StageParallelism: 1 + random.IntN(20)}
	var err error
	s.c, s.steps, err = Plan(api.Campaign{Kind: api.CampaignUpdate, CampaignOptions: options}, candidates,
		s.Now)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// act lets a connected site take its next step.
func (s *simulation) act(step *api.CampaignSite) {
	site := s.sites[step.Site]
	site.LastSeen = s.Now
	site.Task.ID = TaskID(&s.c, step)
	switch {
	case step.State == api.TaskStaging:
		site.Task.State = api.TaskStaged
	case step.State == api.TaskStaged:
		next, err := Begin(&s.c, s.steps, *step, s.World)
		site.Task.Queued = err != nil
		if err == nil {
			*step = next
			site.Task.State = api.TaskUpdating
			s.begun[step.Site]++
		}
	case site.Task.State != api.TaskUpdating:
	case s.Float64() >= s.failing:
		site.Task.State = api.TaskDone
		site.Current = true
	case s.IntN(3) == 0:
		site.Task.State = api.TaskFailed
	case s.IntN(2) == 0:
		site.Connected = false
	default:
		site.Task.State = api.TaskDone
		site.Current = true
		site.Alarms = []api.FleetAlarm{{ID: "new", Severity: api.Major}}
	}
}

// TestProperties checks that every campaign ends by itself, within its limits.
func TestProperties(t *testing.T) {
	seed := scenario.Seed(t)
	for run := range uint64(60) {
		s := newSimulation(t, rand.New(rand.NewPCG(seed, run)))
		for round := 0; s.c.State == api.Running; round++ {
			s.Now = s.Now.Add(5 * time.Minute)
			for i := range s.steps {
				if s.sites[s.steps[i].Site].Connected && s.IntN(4) > 0 {
					s.act(&s.steps[i])
				}
			}
			s.c, s.steps = Step(s.c, s.steps, s.World)
			if problem := s.check(); problem != "" || round > 5000 {
				t.Fatalf("run %d, round %d: %s: %+v", run, round, problem, Summarize(s.c, s.steps))
			}
		}
		c := Summarize(s.c, s.steps)
		if s.failing == 0 && c.State != api.Done || s.failing == 1 && (c.State != api.Stopped || c.Wave > 0) {
			t.Fatalf("run %d, of which %v fail: %+v", run, s.failing, c)
		}
		for i := range s.steps {
			if s.failing == 0 && s.sites[s.steps[i].Site].Connected != (s.steps[i].State == api.TaskDone) {
				t.Fatalf("run %d: %+v", run, s.steps[i])
			}
		}
	}
}

func (s *simulation) check() string {
	c := Summarize(s.c, s.steps)
	switch {
	case c.Count(api.TaskUpdating) > c.Parallelism || c.Count(api.TaskStaging) > c.StageParallelism:
		return "too many sites at once"
	case c.State != api.Stopped && c.Count(api.TaskFailed, api.TaskLost) >= 5:
		return "it did not stop"
	}
	for _, step := range s.steps {
		switch site := s.sites[step.Site]; {
		case s.begun[step.Site] > 1 || s.begun[step.Site] > 0 && step.Wave > c.Wave:
			return "a site began twice, or before its wave"
		case step.Wave == 0 && c.Wave > 0 && step.State != api.TaskDone:
			return "a wave began before every canary was done"
		case step.State == api.TaskDone && (!site.Current || len(site.Alarms) > 0):
			return "a bad site counts as a success"
		}
	}
	return ""
}

// TestOutageOfHub: time without the hub is neither silence nor soak.
func TestOutageOfHub(t *testing.T) {
	start := time.Unix(1e9, 0)
	site := Site{}
	c, steps, _ := Plan(api.Campaign{}, []Candidate{{ID: "a"}}, start)
	steps[0].State = api.TaskSoaking
	steps[0].Begun = start
	site.LastSeen = start
	after := func(d time.Duration) api.TaskState {
		back := start.Add(24 * time.Hour)
		_, next := Step(c, steps, World{Now: back.Add(d), HubStart: back, Site: func(string) Site { return site }})
		return next[0].State
	}
	got := []api.TaskState{after(29 * time.Minute), after(30 * time.Minute)}
	site = Site{Connected: true, Current: true, Task: api.TaskStatus{ID: TaskID(&c, &steps[0]), State: api.TaskDone}}
	got = append(got, after(59*time.Minute), after(time.Hour))
	if want := []api.TaskState{api.TaskSoaking, api.TaskLost, api.TaskSoaking, api.TaskDone}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// TestSilencePassesNoWave: after a restart of the hub no site is connected, and later the wave's own site stays away.
func TestSilencePassesNoWave(t *testing.T) {
	var candidates []Candidate
	for i := range 50 {
		candidates = append(candidates, Candidate{ID: fmt.Sprint(i)})
	}
	c, steps, _ := Plan(api.Campaign{}, candidates, time.Time{})
	steps[0].State = api.TaskDone
	for _, back := range []bool{false, true} {
		for range 10 {
			c, steps = Step(c, steps, World{Site: func(id string) Site {
				return Site{Connected: back &&
					id != steps[1].Site}
			}})
		}
		if c.Wave != 1 || c.State != api.Running || MayBegin(&c, &steps[1]) == back || MayBegin(&c, &steps[2]) != back {
			t.Fatalf("%+v, %+v", c, steps[:3])
		}
	}
}

// TestResumeAfterCanary: the next site becomes a canary, so that no wave begins without a success.
func TestResumeAfterCanary(t *testing.T) {
	w := World{Site: func(string) Site { return Site{Connected: true} }}
	c, steps, _ := Plan(api.Campaign{}, []Candidate{{ID: "a"}, {ID: "b"}, {ID: "c"}}, w.Now)
	steps[0].State = api.TaskFailed
	c, steps = Step(c, steps, w)
	if c.State != api.Stopped {
		t.Fatalf("it is %s", c.State)
	}
	c, steps, _ = Resume(c, steps, api.CampaignResumption{AcceptFailures: true}, w.Now)
	c, steps = Step(c, steps, w)
	if c.State != api.Running || !MayBegin(&c, &steps[1]) || MayBegin(&c, &steps[2]) {
		t.Errorf("%+v, %+v", c, steps)
	}
}

// TestStall has a connected canary whose report changes in different ways, each 5 hours.
func TestStall(t *testing.T) {
	for name, test := range map[string]struct {
		report func(round int) api.TaskStatus
		want   api.State
	}{
		"hangs":   {func(int) api.TaskStatus { return api.TaskStatus{State: api.TaskUpdating} }, api.Stopped},
		"blocked": {func(int) api.TaskStatus { return api.TaskStatus{State: api.TaskStaged} }, api.Stopped},
		"slow": {
			func(n int) api.TaskStatus { return api.TaskStatus{State: api.TaskUpdating, Hosts: n} }, api.Running,
		},
		"slow download": {
			func(n int) api.TaskStatus { return api.TaskStatus{State: api.TaskStaging, Copied: 10 * n} }, api.Running,
		},
		"download that starts again": {
			func(n int) api.TaskStatus { return api.TaskStatus{State: api.TaskStaging, Copied: n % 2} }, api.Stopped,
		},
		"before its window": {
			func(int) api.TaskStatus { return api.TaskStatus{State: api.TaskStaged, Window: true} }, api.Running,
		},
		"between windows": {
			func(n int) api.TaskStatus { return api.TaskStatus{State: api.TaskUpdating, Window: n < 4} }, api.Running,
		},
	} {
		site := Site{Connected: true}
		w := World{Now: time.Unix(1e9, 0), Site: func(string) Site { return site }}
		c, steps, _ := Plan(api.Campaign{}, []Candidate{{ID: "a"}}, w.Now)
		for round := range 6 {
			site.Task = test.report(round)
			w.Now = w.Now.Add(5 * time.Hour)
			site.Task.ID = TaskID(&c, &steps[0])
			c, steps = Step(c, steps, w)
		}
		if c.State != test.want {
			t.Errorf("%s: %s, want %s: %+v", name, c.State, test.want, steps)
		}
		if c.State == api.Stopped {
			w.HubStart = w.Now
			c, steps = Step(c, steps, w)
			c, steps, _ = Resume(c, steps, api.CampaignResumption{AcceptFailures: true}, w.Now)
			c, steps = Step(c, steps, w)
			if c.State == api.Stopped || steps[0].State == api.TaskUpdating {
				t.Errorf("%s, after a restart of the hub and a resume: %s, %+v", name, c.State, steps)
			}
		}
	}
}

// TestRetryIsNoStall has a site that reports its rollback after a long outage.
func TestRetryIsNoStall(t *testing.T) {
	site := Site{Connected: true}
	w := World{Now: time.Unix(1e9, 0), Site: func(string) Site { return site }}
	c, steps, _ := Plan(api.Campaign{}, []Candidate{{ID: "a"}}, w.Now)
	updating := api.TaskStatus{State: api.TaskUpdating}
	for _, task := range []api.TaskStatus{updating, updating, {State: api.TaskFailed, Uplink: true, Outage: true}} {
		site.Task = task
		w.Now = w.Now.Add(time.Minute)
		site.Task.ID = TaskID(&c, &steps[0])
		if task.Outage {
			w.Now = w.Now.Add(7 * time.Hour)
		}
		c, steps = Step(c, steps, w)
	}
	if c.State != api.Running || steps[0].Attempt != 1 {
		t.Errorf("%s (%s): %+v", c.State, c.Reason, steps)
	}
}

// TestBlockedSite has a site of the first wave that does not begin. It fails, unless it only waits for its turn.
func TestBlockedSite(t *testing.T) {
	for want, task := range map[api.State]api.TaskStatus{
		api.Done:    {State: api.TaskStaged, Reason: "worker-0: it is degraded"},
		api.Running: {State: api.TaskStaged, Reason: "100 other sites are updating", Queued: true},
	} {
		w := World{Now: time.Unix(1e9, 0), Site: func(string) Site { return Site{Connected: true, Task: task} }}
		c, steps, _ := Plan(api.Campaign{}, []Candidate{{ID: "a"}, {ID: "b"}}, w.Now)
		steps[0].State = api.TaskDone
		task.ID = TaskID(&c, &steps[1])
		for range 6 {
			w.Now = w.Now.Add(5 * time.Hour)
			c, steps = Step(c, steps, w)
		}
		if c.State != want || want == api.Done && !strings.HasSuffix(c.Reason, "does not begin: "+task.Reason) {
			t.Errorf("%s (%s), want %s", c.State, c.Reason, want)
		}
	}
}

// TestBetweenWindows: a site that waits for its next window leaves its place to another.
func TestBetweenWindows(t *testing.T) {
	for _, window := range []bool{false, true} {
		task := api.TaskStatus{State: api.TaskUpdating, Window: window}
		w := World{Now: time.Unix(1e9, 0), Site: func(string) Site { return Site{Connected: true, Task: task} }}
		c, steps, _ := Plan(api.Campaign{CampaignOptions: api.CampaignOptions{Parallelism: 1}},
			[]Candidate{{ID: "a", Canary: true}, {ID: "b", Canary: true}}, w.Now)
		task.ID = TaskID(&c, &steps[0])
		steps[0] = follow(&c, begun(steps[0], Site{}, w.Now), w.Site("a"), task, w)
		if _, err := Begin(&c, steps, steps[1], w); (err == nil) != window {
			t.Errorf("between windows: %v; the next site begins: %v", window, err)
		}
	}
}

// TestExcludedAtBegin: a change of a label counts at once, and not only from the next step.
func TestExcludedAtBegin(t *testing.T) {
	c, steps, _ := Plan(api.Campaign{}, []Candidate{{ID: "a"}}, time.Unix(1e9, 0))
	w := World{Site: func(string) Site { return Site{Connected: true, Excluded: "it is frozen"} }}
	if _, err := Begin(&c, steps, steps[0], w); !api.Busy.In(err) {
		t.Errorf("got %v", err)
	}
}
