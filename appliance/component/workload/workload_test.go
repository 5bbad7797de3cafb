package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/spec"
)

// fakeSource is a component whose workloads a test sets.
type fakeSource struct {
	mu    sync.Mutex // guards the fields below
	items []api.Workload
	err   error
	hangs bool
	reads int
}

func (s *fakeSource) Workloads(ctx context.Context, _ *spec.Config) ([]api.Workload, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reads++
	if s.hangs {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return slices.Clone(s.items), s.err
}

func (s *fakeSource) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// connection connects a host to a manager.
type connection struct {
	manager *Manager
	host    string
}

func (c connection) Poll(ctx context.Context, _ string, in *api.Poll) (*api.PollResponse, error) {
	out, _ := c.manager.Serve(ctx, c.host, in)
	return out, ctx.Err()
}

func activeManager() *Manager {
	m := New(nil)
	m.polls.Reset(1)
	m.active.Store(true)
	return m
}

// runAgent runs a host's agent until the test ends or stop is called.
func runAgent(t *testing.T, m *Manager, host string, sources map[string]Source) (stop func()) {
	ctx, stop := context.WithCancel(t.Context())
	a := &Agent{Site: connection{m, host}, Sources: sources, Config: func() *spec.Config { return &spec.Config{} }}
	var running sync.WaitGroup
	running.Go(func() { a.Run(ctx) })
	t.Cleanup(running.Wait)
	synctest.Wait()
	return stop
}

// refresh returns the lists of the VMs and pods after the cache has expired, and the duration of the query.
func refresh(t *testing.T, m *Manager, vmHost, podHost string) (vms, pods cached, took time.Duration) {
	t.Helper()
	time.Sleep(maxAge)
	start := time.Now()
	lists, err := m.current(t.Context(), []source{
		{api.WorkloadVM, api.OpenStack, api.Instance{Host: vmHost, Name: vmHost}},
		{api.WorkloadPod, api.Kubernetes, api.Instance{Host: podHost, Name: podHost}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return lists[0], lists[1], time.Since(start)
}

func one(kind, name string) *fakeSource {
	return &fakeSource{items: []api.Workload{{Kind: kind, Name: name}}}
}

func TestIdleSiteReadsAndSendsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := activeManager()
		nova := one("vm", "db")
		runAgent(t, m, "a", map[string]Source{api.OpenStack: nova})
		time.Sleep(time.Minute)
		sources := []source{{api.WorkloadVM, api.OpenStack, api.Instance{Host: "a"}}}
		var clients sync.WaitGroup
		for range 10 {
			clients.Go(func() {
				if lists, err := m.current(t.Context(), sources); err != nil || len(lists[0].items) != 1 {
					t.Errorf("%+v, %v", lists, err)
				}
			})
		}
		clients.Wait()
		time.Sleep(2 * poll.Interval)
		if status := m.polls.Statuses()["a"].Status; nova.reads != 1 || status.Lists != nil {
			t.Errorf("%d reads, want 1; the idle host sends %+v", nova.reads, status)
		}
	})
}

func TestFailuresKeepTheLastList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := activeManager()
		nova := one("vm", "db")
		stop := runAgent(t, m, "a", map[string]Source{api.OpenStack: nova, api.Kubernetes: one("pod", "web")})
		runAgent(t, m, "b", map[string]Source{api.OpenStack: one("vm", "new"), api.Kubernetes: one("pod", "web")})
		check := func(vmHost, podHost, name, warning string, duration time.Duration) {
			t.Helper()
			vms, pods, took := refresh(t, m, vmHost, podHost)
			got := vms.Warning(time.Now())
			if vms.items[0].Name != name || !strings.Contains(got, warning) || warning == "" && got != "" {
				t.Errorf("the VMs are %+v with warning %q, want %s and %q", vms.items, got, name, warning)
			}
			if pods.Error != "" || took != duration {
				t.Errorf("the query took %s, want %s; pods: %q", took, duration, pods.Error)
			}
		}
		check("a", "a", "db", "", 0)
		nova.change(func() { nova.err = errors.New("no database") })
		check("a", "a", "db", "the list of VMs is stale, last read 1s ago: a: no database", 0)
		nova.change(func() { nova.hangs = true })
		check("a", "a", "db", "deadline exceeded", readTimeout)
		stop()
		check("a", "b", "db", "a does not respond", queryTimeout)
		time.Sleep(poll.Interval)
		check("a", "b", "db", "a does not respond", 0)
		check("", "b", "db", "no host runs the control plane of openstack", 0)
		check("b", "b", "new", "", 0)
	})
}

func TestLimits(t *testing.T) {
	vm := api.Workload{Kind: "vm", Name: "\x1b" + strings.Repeat("<", 254), Project: strings.Repeat("&", 64)}
	list := newListing(slices.Repeat([]api.Workload{vm}, api.MaxWorkloads+1), nil)
	text, err := json.Marshal(list)
	if err != nil || !list.Truncated || len(list.Items) != api.MaxWorkloads || len(text) > 4<<20 {
		t.Errorf("%d workloads in %d bytes, truncated %t: %v", len(list.Items), len(text), list.Truncated, err)
	}
	if name := list.Items[0].Name; strings.Contains(name, "\x1b") {
		t.Errorf("the name is %q", name)
	}
}

func TestSourcesFollowThePlacement(t *testing.T) {
	a := api.Instance{Host: "a", State: api.Joined}
	b := api.Instance{Host: "b", State: api.Joined}
	p := &api.Placement{Active: "b", Servers: api.Instances{a, b}, OpenStack: api.Instances{a}}
	hosts := []*api.Host{{Components: []api.Component{{Name: "kubernetes"}}}}
	pods := source{"pod", "kubernetes", b}
	if got := sourcesOf(p, hosts); !slices.Equal(got, []source{pods}) {
		t.Errorf("without OpenStack: %+v", got)
	}
	hosts = append(hosts, &api.Host{Components: []api.Component{{Name: "openstack-compute"}}})
	if got := sourcesOf(p, hosts); !slices.Equal(got, []source{{"vm", "openstack", a}, pods}) {
		t.Errorf("with OpenStack: %+v", got)
	}
}

func TestFilterAndAlarms(t *testing.T) {
	const web, pod = "kubernetes/pod/shop/web", "kubernetes/pod/shop/web-1"
	lists := []cached{{items: []api.Workload{
		{Kind: "pod", Name: "web-1", Host: "b", Entity: pod, Owner: web},
		{Kind: "pod", Name: "web-10", Host: "a", Entity: pod + "0"},
		{Kind: "vm", Name: "db", Host: "a", Migration: &api.Migration{Source: "a", Target: "b"}},
	}}}
	now := time.Now()
	alarm := func(kind, entity string, severity api.Severity, state api.State) *api.Alarm {
		return &api.Alarm{Condition: api.Condition{Kind: kind, Entity: entity, Severity: severity}, State: state}
	}
	shelved := alarm("custom", pod+"/person/shelved", api.Minor, api.Active)
	shelved.Shelved = &api.Annotation{Until: now.Add(time.Hour)}
	alarms := alarmsByEntity([]*api.Alarm{
		alarm("custom", pod+"/person/slow", api.Minor, api.Active), shelved,
		alarm("custom", pod+"/person/cleared", api.Major, api.Cleared),
		alarm("kubernetes-pod-failing", web, api.Major, api.Active), alarm("host-offline", "host/b", "", api.Active),
	}, now)
	const failing = "web-1[{ kubernetes-pod-failing major} { slow minor}]"
	for host, want := range map[string]string{"": "db[]web-10[]" + failing, "b": "db[]" + failing, "c": ""} {
		got := ""
		for _, w := range (&Filter{Host: host}).apply(lists, alarms).Items {
			got += fmt.Sprint(w.Name, w.Alarms)
		}
		if got != want {
			t.Errorf("host %q has %s, want %s", host, got, want)
		}
	}
}
