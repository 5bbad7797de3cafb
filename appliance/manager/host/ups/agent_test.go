package ups

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/host"
	"roost/appliance/spec"
	"roost/images/durable"
)

// fakeUPS is a device, and the API of its controller.
type fakeUPS struct {
	mu      sync.Mutex // guards the fields below
	status  string
	refuses bool
	cycles  int
	reader  *Agent // nil while the controller is off
}

func (f *fakeUPS) change(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

func (f *fakeUPS) Reconcile(context.Context, *spec.UPS, bool) error { return nil }

func (f *fakeUPS) Read(context.Context, *spec.UPS) (u api.UPSStatus) {
	f.change(func() { u = reading(f.status) })
	u.CanCycle = true
	return u
}

func (f *fakeUPS) Cycle(context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.refuses {
		return errors.New("refused")
	}
	f.cycles++
	return nil
}

func (f *fakeUPS) peers(context.Context) (list []api.UPSStatus) {
	var reader *Agent
	f.change(func() { reader = f.reader })
	if reader == nil {
		return nil
	}
	reader.mu.Lock()
	defer reader.mu.Unlock()
	return []api.UPSStatus{reader.own}
}

// machine is one boot of a host whose site gives no orders.
type machine struct {
	agent *Agent
	ended chan string // how the boot has ended
	works chan struct{}
}

func (f *fakeUPS) boot(t *testing.T, dir, id string, controller bool) *machine {
	files, err := durable.Open(dir, 0o600)
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	log := slog.New(slog.DiscardHandler)
	m := &machine{ended: make(chan string, 1), works: make(chan struct{})}
	booted := time.Now()
	restarts := &host.Restarts{Files: files, Boot: id, Log: log}
	restarts.PowerOff = func(ctx context.Context) error {
		how := "restart"
		if m.agent.MayPowerOff(ctx) {
			how = "off"
		}
		if controller {
			f.change(func() { f.reader = nil })
		}
		cancel()
		m.ended <- how
		return nil
	}
	shutdowns := &host.SiteShutdowns{Restarts: restarts, Files: files, Boot: id, Log: log,
		Stop: func(context.Context) []string { return nil }}
	m.agent = &Agent{
		Root: dir, Boot: id, Files: files, Config: func() *spec.UPS { return &spec.UPS{} }, Peers: f.peers,
		Shutdowns: shutdowns, Log: log, Uptime: func() (time.Duration, error) { return time.Since(booted), nil },
	}
	must(t, errors.Join(restarts.Load(), shutdowns.Load(), m.agent.Load()))
	if controller {
		m.agent.Device = f
		f.change(func() { f.reader = m.agent })
	}
	work := m.agent.AfterRecovery(func(context.Context) error { close(m.works); return nil })
	for _, run := range []func(context.Context) error{restarts.Run, shutdowns.Run, m.agent.Run, work} {
		go func() { _ = run(ctx) }()
	}
	return m
}

// TestOutageWithoutQuorum has a controller with the UPS, and a worker.
func TestOutageWithoutQuorum(t *testing.T) {
	for name, test := range map[string]struct {
		refuses bool
		later   string // status after a minute
		want    string
		cycles  int
		wait    time.Duration // of the workloads in the next boot
	}{
		"the UPS cycles":   {false, "OB 200", "off", 1, stableTime},
		"the UPS refuses":  {true, "OB 200", "restart", 0, onDelay},
		"the mains return": {false, "OL 200", "restart", 0, onDelay},
		"contact is lost":  {false, "lost", "restart", 0, onDelay},
	} {
		t.Run(name, func(t *testing.T) {
			dirs := []string{t.TempDir(), t.TempDir()}
			synctest.Test(t, func(t *testing.T) {
				f := &fakeUPS{status: "OB 300", refuses: test.refuses}
				hosts := []*machine{f.boot(t, dirs[0], "1", true), f.boot(t, dirs[1], "1", false)}
				<-time.After(time.Minute)
				f.change(func() { f.status = test.later })
				must(t, hosts[1].agent.Shutdowns.Apply(t.Context(), &api.Orders{})) // a site that knows of no shutdown
				got := []string{<-hosts[0].ended, <-hosts[1].ended}
				if !slices.Equal(got, []string{test.want, test.want}) || f.cycles != test.cycles {
					t.Errorf("the boots end with %v after %d commands", got, f.cycles)
				}

				f.change(func() { f.status = "OL 900" })
				booted := time.Now()
				hosts = []*machine{f.boot(t, dirs[0], "2", true), f.boot(t, dirs[1], "2", false)}
				<-hosts[0].works
				<-hosts[1].works
				if waited := time.Since(booted); (waited - test.wait).Abs() > 5*time.Second {
					t.Errorf("workloads start after %v, want %v", waited, test.wait)
				}
				booted = time.Now()
				<-f.boot(t, dirs[1], "3", false).works
				if waited := time.Since(booted); waited > 0 {
					t.Errorf("workloads wait %v in a later boot", waited)
				}
			})
		})
	}
}

// TestHoldOfWorkloads follows the time that the health gates of a trial must not count.
func TestHoldOfWorkloads(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		check := func(when string, m *machine, uptime, want time.Duration) {
			t.Helper()
			if got := m.agent.HeldUntil(uptime); (got - want).Abs() > 5*time.Second {
				t.Errorf("%s: held until %v, want %v", when, got, want)
			}
		}
		f := &fakeUPS{status: "OB 300"}
		m := f.boot(t, dir, "1", true)
		check("before the outage", m, time.Hour, 0)
		<-time.After(time.Minute)
		check("during the shutdown", m, time.Hour, time.Hour)
		<-m.ended

		f.change(func() { f.status = "OL LB 60" })
		m = f.boot(t, dir, "2", true)
		<-time.After(10 * time.Minute)
		check("while the battery recharges", m, 10*time.Minute, 10*time.Minute)
		<-m.works
		check("afterward", m, time.Hour, 15*time.Minute)
		check("after a restart of the daemon", f.boot(t, dir, "2", false), time.Hour, 15*time.Minute)
		check("in a later boot", f.boot(t, dir, "3", false), time.Hour, 0)
	})
}
