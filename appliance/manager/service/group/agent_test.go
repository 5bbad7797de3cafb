package group

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/linux"
	"roost/appliance/linux/guarded"
	"roost/images"
)

type siteFunc func(context.Context, string, *api.Poll) (*api.PollResponse, error)

func (f siteFunc) Poll(ctx context.Context, _ string, in *api.Poll) (*api.PollResponse, error) {
	return f(ctx, "a", in)
}

// bench is the host a with a fake systemd.
type bench struct {
	*testing.T
	root  string
	polls *poll.Server[hostStatus, hostOrders]
	agent *Agent
	exit  func()

	mu      sync.Mutex // guards the fields below
	active  map[string]bool
	failing string // unit that does not start
	jobs    []string
}

func short(unit string) string {
	return strings.NewReplacer("system-roost_db.", "", "roost-", "", "-db", "", ".service", "").Replace(unit)
}

func (b *bench) job(sign, unit string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	unit = short(unit)
	if unit != "check0" {
		b.jobs = append(b.jobs, sign+unit)
	}
	b.active[unit] = sign == "+" && unit != b.failing
	if sign == "+" && unit == b.failing {
		return errors.New(unit + " broke")
	}
	return nil
}

func (b *bench) Start(_ context.Context, unit string) error { return b.job("+", unit) }
func (b *bench) Stop(_ context.Context, unit string) error  { return b.job("-", unit) }
func (b *bench) Kill(_ context.Context, unit string) error  { return b.job("!", unit) }

func (b *bench) State(_ context.Context, unit string) (string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return map[bool]string{true: "active", false: "failed"}[b.active[short(unit)]], nil
}

func (b *bench) breaks(unit string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failing = unit
	b.active[unit] = false
}

func (b *bench) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func (b *bench) cgroupFile(name, text string) {
	path := filepath.Join(b.root, "sys/fs/cgroup/system.slice/system-roost_db.slice", name)
	b.must(linux.Replace(path, []byte(text), 0o644))
}

func newBench(t *testing.T) *bench {
	b := &bench{T: t, root: t.TempDir(), polls: poll.NewServer[hostStatus, hostOrders](), active: map[string]bool{}}
	b.cgroupFile("cgroup.freeze", "0")
	return b
}

func (b *bench) run(site siteFunc) {
	agent, err := NewAgent(AgentConfig{
		Root: b.root, BootID: "boot", Site: site, Systemd: b, Log: slog.New(slog.DiscardHandler),
		Reload: func(context.Context) error { return nil },
		Watchdogs: func(_ context.Context, on bool) error {
			return b.job(map[bool]string{true: "+", false: "-"}[on], "watchdogs")
		},
		Ceph: func(context.Context) (*api.Credentials, error) {
			return &api.Credentials{Address: "monitor", Secrets: map[string][]byte{"client.services": {'k'}}}, nil
		},
		Services: []images.Service{{
			Name: "db", StandbyUnits: []string{"warm.service"}, Restarts: 1, RestartWindow: time.Hour,
			Units: []images.ServiceUnit{{Unit: "db.service", Impact: "critical"}, {Unit: "x.service", Impact: "minor"}},
			Checks: []images.Check{
				{Unit: "db.service", Exec: []string{"/a"}, Every: time.Second, Timeout: time.Second, Failures: 3},
			},
		}},
	})
	b.must(err)
	b.agent = agent
	b.exit = b.background(agent.Run)
}

func (b *bench) background(run func(context.Context) error) (exit func()) {
	ctx, cancel := context.WithCancel(b.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = run(ctx) })
	b.Cleanup(running.Wait)
	return func() { cancel(); running.Wait() }
}

func (b *bench) order(o order) {
	b.must(b.polls.Publish("a", hostOrders{"boot", map[string]order{"db": o}}))
}

// expect checks the jobs of the next minutes, unless they are *, and the state that the site then has.
func (b *bench) expect(state api.State, jobs string) status {
	b.Helper()
	time.Sleep(stuckAfter + 10*time.Second) // on the bubble's clock
	synctest.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.polls.Statuses()["a"].Status.Groups["db"]
	got := strings.Join(b.jobs, " ")
	b.jobs = nil
	if s.State != state || got != jobs && jobs != "*" {
		b.Fatalf("%+v after %q, want %s after %q", s, got, state, jobs)
	}
	return s
}

const (
	startJobs = "+slice +mount +db +x +address"
	stopJobs  = "-address -x -db -mount +unmount -slice"
)

func instance(epoch int64) assignment {
	return assignment{Index: 1, Epoch: epoch, Address: "192.0.2.50/24", Volume: 1 << 30, Exclusive: true}
}

// withInstance runs a test on a host with an active instance of epoch 5.
func withInstance(t *testing.T, test func(*bench)) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		b.run(b.polls.Serve)
		b.must(b.polls.Publish("a", hostOrders{"earlier", map[string]order{"db": {Instance: instance(4)}}}))
		b.expect("", "")
		b.order(order{Standby: true})
		b.expect("", "+warm")
		b.order(order{Instance: instance(5)})
		b.expect(api.InstanceActive, "-warm "+startJobs)
		test(b)
	})
}

func TestLifeOfAnInstance(t *testing.T) {
	withInstance(t, func(b *bench) {
		text, _ := os.ReadFile(b.root + "/run/roost/services/db/environment")
		if !strings.HasPrefix(string(text), "ROOST_INSTANCE=1\nROOST_EPOCH=5\nROOST_ADDRESS=192.0.2.50\n") ||
			!strings.HasSuffix(string(text), "=roost-services/db-1\nROOST_VOLUME_SIZE=1073741824\n") {
			b.Errorf("the environment is %s", text)
		}
		b.exit()
		b.run(b.polls.Serve)
		b.expect(api.InstanceActive, "")
		b.order(order{Instance: instance(5), Stop: true})
		b.expect(api.InstanceStopped, stopJobs)
		if names, _ := (guarded.Registry{Root: b.root}).List(); names != nil {
			b.Errorf("%v is still guarded", names)
		}
		b.order(order{Instance: instance(6), Stop: true})
		b.expect(api.InstanceStopped, "")
		b.order(order{Instance: instance(6)})
		b.expect(api.InstanceStopped, "")
	})
}

func TestHaltWithoutAnOrder(t *testing.T) {
	withInstance(t, func(b *bench) {
		b.agent.Halt()
		b.expect(api.InstanceStopped, stopJobs)
	})
}

func TestEscalation(t *testing.T) {
	withInstance(t, func(b *bench) {
		b.breaks("x")
		if s := b.expect(api.InstanceActive, "-x +x"); s.Faults["x.service"].Impact != api.Minor {
			b.Errorf("%+v", s)
		}
		b.breaks("check0")
		if s := b.expect(api.InstanceStopped, "-db +db "+stopJobs); s.Failure == "" || s.AtStart {
			b.Errorf("%+v", s)
		}
		b.breaks("mount")
		b.order(order{Instance: instance(6)})
		if s := b.expect(api.InstanceStopped, "+slice +mount "+stopJobs); !s.AtStart {
			b.Errorf("%+v", s)
		}
	})
}

func TestFreezeAndPause(t *testing.T) {
	withInstance(t, func(b *bench) {
		guard := guarded.Registry{Root: b.root}
		if names, _ := guard.List(); len(names) != 1 {
			b.Errorf("guarded: %v", names)
		}
		b.order(order{Instance: instance(5), Paused: true})
		b.breaks("db")
		b.expect(api.InstanceActive, "")
		b.must(guard.Freeze())
		b.order(order{Instance: instance(5)})
		b.expect(api.InstanceActive, "-watchdogs")
		b.order(order{})
		b.expect(api.InstanceStopping, "")
		b.must(guard.Thaw())
		b.expect(api.InstanceStopped, "*")
		if state, _ := b.State(b.Context(), "watchdogs"); state != "active" {
			b.Error("the watchdogs stay off")
		}
	})
}

func TestStopIsNotConfirmedEarly(t *testing.T) {
	withInstance(t, func(b *bench) {
		b.cgroupFile("cgroup.events", "populated 1\n")
		b.order(order{})
		if s := b.expect(api.InstanceStopping, "*"); !strings.Contains(s.Stuck, "processes remain") {
			b.Errorf("%+v", s)
		}
		b.breaks("unmount")
		b.cgroupFile("cgroup.events", "populated 0\n")
		b.expect(api.InstanceStopping, "*")
		b.breaks("")
		b.expect(api.InstanceStopped, stopJobs)
	})
}

func TestNetworkChecks(t *testing.T) {
	mux := http.NewServeMux()
	mux.Handle("/good", http.RedirectHandler("/missing", http.StatusFound))
	server := httptest.NewServer(mux)
	r := &runner{}
	defer server.Close()
	for check, want := range map[*images.Check]bool{
		{HTTP: server.URL + "/good"}: true, {HTTP: server.URL + "/missing"}: false,
		{TCP: server.Listener.Addr().(*net.TCPAddr).Port}: true,
	} {
		check.Timeout = time.Minute
		r.Checks = []images.Check{*check}
		if err := r.check(t.Context(), 0); (err == nil) != want {
			t.Errorf("%+v: %v", check, err)
		}
	}
}
