package fault

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
)

// remembering is a site that knows what it was told last.
type remembering struct {
	delay time.Duration // of each answer

	mu       sync.Mutex // guards the fields below
	err      error
	requests int
	wrong    map[string][]api.Condition // by source
}

func (r *remembering) SendAlarms(_ context.Context, in api.HostAlarms) error {
	time.Sleep(r.delay)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.requests++
	if r.err != nil {
		return r.err
	}
	for _, s := range in.Sources {
		r.wrong[s.Name] = s.Conditions
	}
	return nil
}

func (r *remembering) set(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.err = err
}

// told returns how often the site was told since the last call, and the texts that a source has there.
func (r *remembering) told(source string) (requests int, texts []string) {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	requests = r.requests
	r.requests = 0
	for _, c := range r.wrong[source] {
		texts = append(texts, c.Text)
	}
	return requests, texts
}

func running(t *testing.T) (*Agent, *remembering) {
	site := &remembering{wrong: map[string][]api.Condition{}}
	agent := NewAgent(site, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := agent.Run(ctx); err != nil {
			t.Error(err)
		}
	}()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
	return agent, site
}

func full(percent int) []api.Condition {
	return []api.Condition{
		{
			Kind: "filesystem-full", Entity: "host/a/filesystem/var", Severity: api.Major,
			Text: fmt.Sprintf("%d %% used", percent),
		},
	}
}

// TestAgentSendsChanges counts what a site hears of a host: each change at once, nothing while nothing changes.
func TestAgentSendsChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agent, site := running(t)
		expect := func(step string, after time.Duration, requests int, want ...string) {
			t.Helper()
			time.Sleep(after)
			if n, texts := site.told("probe"); n != requests || fmt.Sprint(texts) != fmt.Sprint(want) {
				t.Errorf("%s: %d requests and %q, want %d and %q", step, n, texts, requests, want)
			}
		}
		answered := func(epoch int64) {
			t.Helper()
			if err := agent.Apply(t.Context(), &api.Orders{Epoch: epoch}); err != nil {
				t.Fatal(err)
			}
		}
		for percent := range 5 {
			agent.Reconcile("probe", full(85+percent))
		}
		expect("a burst", batchWindow, 1, "89 % used")
		agent.Reconcile("probe", full(91))
		expect("another number", time.Second, 0, "89 % used")
		expect("a minute later", resyncInterval, 0, "89 % used")
		answered(0)
		expect("with the next report", 2*batchWindow, 1, "91 % used")
		site.set(errors.New("away"))
		agent.Reconcile("probe", nil)
		expect("the site is away", 9*time.Second, 5, "91 % used")
		site.set(nil)
		expect("it is back", 2*retryInterval, 1)
		agent.Reconcile("probe", full(86))
		expect("a change", batchWindow, 1, "86 % used")
		answered(2)
		expect("another controller", batchWindow, 1, "86 % used")
		answered(2)
		expect("the same controller", batchWindow, 0, "86 % used")
	})
}

// TestAgentExpects: a source that has said nothing yet has not ended. What it says first is news, also that all is
// well.
func TestAgentExpects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agent := NewAgent(nil, slog.New(slog.DiscardHandler))
		agent.Expect("kubernetes")
		time.Sleep(startupGrace)
		if request, _ := agent.next(nil); fmt.Sprint(request.Names) != "[kubernetes]" || len(request.Sources) > 0 {
			t.Errorf("before it speaks: %+v", request)
		}
		agent.Reconcile("kubernetes", nil)
		agent.Expect("kubernetes")
		if request, _ := agent.next(nil); len(request.Sources) != 1 {
			t.Errorf("all is well: %+v", request)
		}
	})
}

// TestAgentSparesSite has a source that changes a thousand times a second, also while a request is under way.
func TestAgentSparesSite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agent, site := running(t)
		site.delay = 5 * time.Millisecond
		for i := range 60_000 {
			agent.Reconcile("storm",
				[]api.Condition{{Kind: "custom", Entity: fmt.Sprintf("host/a/program/x/%d", i), Text: fmt.Sprint(i)}})
			time.Sleep(time.Millisecond)
		}
		time.Sleep(2 * time.Second)
		const most = 62 + sendBurst + 2 // one a second, the first ones at once, and all anew after a minute
		if n, texts := site.told("storm"); n > most || fmt.Sprint(texts) != "[59999]" {
			t.Errorf("the site got %d requests in a minute, and knows %q", n, texts)
		}
	})
}

// TestAgentSplits sends more than one request can hold.
func TestAgentSplits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agent, site := running(t)
		var many []api.Condition
		for i := range 20_000 {
			many = append(many, api.Condition{
				Kind: "kubernetes-pod-failing", Entity: fmt.Sprintf("kubernetes/pod/a/%d", i), Severity: api.Minor,
			})
		}
		many[19_999].Severity = api.Critical
		for _, name := range []string{"a", "b", "c"} {
			agent.Reconcile(name, many)
		}
		time.Sleep(batchWindow)
		n, _ := site.told("a")
		for _, name := range []string{"a", "b", "c"} {
			if wrong := site.wrong[name]; len(wrong) < 1000 || len(wrong) == len(many) ||
				wrong[0].Severity != api.Critical {
				t.Errorf("of source %s the site knows %d conditions", name, len(wrong))
			}
		}
		if n != 3 {
			t.Errorf("%d requests, want 3", n)
		}
	})
}
