package site

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/images/sleep"
	"roost/test/e2e"
)

const systemdWatchdog = "systemctl show -P RuntimeWatchdogUSec | grep -x "

var threeControllers = []string{"controller-0", "controller-1", "controller-2"}

// TestFencing fails the host of an exclusive service in each way. The service logs its epoch five times a second.
func TestFencing(t *testing.T) {
	s := start(t, "fencing")
	s.Build("1", "edge-services")
	machines := e2e.Containers("1")
	for i := range machines {
		machines[i].DiskFaults = true
	}
	s.MakeSite(machines)
	s.Step("install the first controller", s.InstallController)
	s.Step("two controllers join", s.GrowToThree)
	s.Step("an exclusive service starts", func(ctx context.Context) error {
		return s.ConfigureService(ctx, "writer", spec.Service{Exclusive: true})
	})
	s.withOwner("its host is armed, and cannot be declared off", func(ctx context.Context, host string) error {
		if err := s.Roost(ctx, "site", "status"); err != nil {
			return err
		}
		if err := s.Script(ctx, s.MachineOf(host), systemdWatchdog+"0"); err != nil {
			return err
		}
		return s.Refused(ctx, []string{"still sends heartbeats"}, "host", "fence", host, "--is-off")
	})
	s.withOwner("the active controller loses its cable: fenced by lease", func(ctx context.Context, host string) error {
		return s.cutAndFence(ctx, host, api.ProofLease)
	})
	s.withOwner("the guard hangs: the watchdog resets its host before the proof", s.hangGuard)
	s.partialSteps()
	s.withOwner("with a BMC, the host is powered off, and on again", func(ctx context.Context, host string) error {
		if err := s.AddBMC(ctx, host); err != nil {
			return err
		}
		return s.cutAndFence(ctx, host, api.ProofPower)
	})
	s.withOwner("all daemons and control planes stop: nothing freezes", func(ctx context.Context, host string) error {
		return s.outage(ctx, host, 20*time.Second, "0", func(on bool) error {
			verb := map[bool]string{true: "start", false: "stop"}[on]
			_, err := s.onControllers(ctx, "systemctl --no-block "+verb+" roostd.socket roostd roost-control")
			return err
		})
	})
	s.withOwner("the switch is off for 3 minutes: it freezes and thaws", func(ctx context.Context, host string) error {
		return s.outage(ctx, host, 3*time.Minute, "1", func(on bool) error { return s.Lab.SetSwitch(lab.Bridge, on) })
	})
	s.withOwner("the two other voters fail: it freezes and thaws", func(ctx context.Context, host string) error {
		return s.outage(ctx, host, 15*time.Second, "1", func(on bool) (err error) {
			for _, other := range threeControllers {
				if other != host {
					if err == nil {
						err = s.MachineOf(other).SetCable(on)
					}
				}
			}
			return err
		})
	})
	s.Step("a test of a BMC drains the host and cycles its power", s.testFence)
	s.withOwner("without an automatic proof, the service waits for an operator", s.fenceByOperator)
	s.withOwner("the daemon stops: its host is powered off, and on again", s.stopDaemon)
	s.withOwner("hosts return 0, 1 and 8 minutes after a power cut: none is powered off", s.bootSlowly)
	s.withOwner("the epochs never interleave", func(ctx context.Context, host string) error {
		memory, err := s.Exec(ctx, s.MachineOf(host),
			`grep -h '^Pss:' /proc/$(systemctl show -P MainPID roost-guard)/smaps_rollup`)
		s.Figure("memory of the guard", strings.Join(strings.Fields(memory), " "))
		_, interleaved := s.writerLog(ctx)
		return errors.Join(err, interleaved)
	})
}

// withOwner runs a step once all hosts are back, and the host of the service is armed.
func (s *site) withOwner(name string, run func(ctx context.Context, host string) error) {
	s.T.Helper()
	s.Step(name, func(ctx context.Context) error {
		host, err := s.AwaitInstance(ctx, "writer")
		for _, other := range threeControllers {
			if err == nil {
				err = s.AwaitFencing(ctx, other, "armed", "unarmed")
			}
		}
		if err != nil {
			return err
		}
		if err := s.AwaitVoters(ctx, 3); err != nil {
			return err
		}
		if err := s.AwaitFencing(ctx, host, "armed"); err != nil {
			return err
		}
		return run(ctx, host)
	})
}

func (s *site) onControllers(ctx context.Context, script string) (all string, err error) {
	for _, host := range threeControllers {
		out, failed := s.Exec(ctx, s.MachineOf(host), script)
		all += out + "\n"
		err = errors.Join(err, failed)
	}
	return all, err
}

// writerLog merges the logs of all hosts, and returns the time of the last epoch's first line.
func (s *site) writerLog(ctx context.Context) (began time.Time, err error) {
	out, err := s.onControllers(ctx, "cat /var/lib/writer/log 2>/dev/null || true")
	var lines [][2]int64
	for text := range strings.Lines(out) {
		var epoch, at int64
		if n, _ := fmt.Sscan(text, &epoch, &at); n == 2 {
			lines = append(lines, [2]int64{at, epoch})
		}
	}
	slices.SortFunc(lines, func(a, b [2]int64) int { return cmp.Compare(a[0], b[0]) })
	for i := 1; i < len(lines); i++ {
		if lines[i][1] < lines[i-1][1] {
			return began, fmt.Errorf("epoch %d wrote after epoch %d", lines[i][1], lines[i-1][1])
		} else if lines[i][1] > lines[i-1][1] {
			began = time.Unix(0, lines[i][0])
		}
	}
	if err == nil && began.IsZero() {
		err = errors.New("the logs have no second epoch")
	}
	return began, err
}

// awaitTakeover waits until the service has left a host, whose fence must have the given proof.
func (s *site) awaitTakeover(ctx context.Context, host string, proof api.Proof) error {
	var f api.HostFencing
	if _, err := s.AwaitInstance(ctx, "writer", host); err != nil {
		return err
	}
	if err := s.Query(ctx, &f, "host", "fence", host); err != nil {
		return err
	}
	if !f.Fence.IsCleared() || f.Fence.Proof != proof {
		return fmt.Errorf("the service moved with the fence %+v, want the proof %s", f.Fence, proof)
	}
	return nil
}

// cutAndFence pulls the cable of a host until it is fenced, and waits until it has returned by itself.
func (s *site) cutAndFence(ctx context.Context, host string, proof api.Proof) error {
	var f api.HostFencing
	m := s.MachineOf(host)
	cut := time.Now()
	err := m.SetCable(false)
	if err == nil {
		err = s.AwaitFencing(ctx, host, "suspect", "proving", "cleared")
	}
	if err == nil {
		err = s.Query(ctx, &f, "host", "fence", host)
	}
	if err == nil {
		err = s.awaitTakeover(ctx, host, proof)
	}
	if proof != api.ProofPower { // a container has no port while it is off, and boots with its cable in
		if err == nil {
			err = m.SetCable(true)
		}
	}
	if err != nil {
		return err
	}
	if err := s.AwaitReturn(ctx, host); err != nil {
		return err
	}
	since := func(t time.Time) string { return t.Sub(cut).Round(100 * time.Millisecond).String() }
	began, err := s.writerLog(ctx)
	s.Figure(fmt.Sprintf("by %s: the host is %s; its service runs elsewhere", proof, f.State()),
		since(f.Fence.Since)+"; "+since(began))
	return err
}

// hangGuard stops a host's guard. A container boots with its cable in, so it may return before any fence.
func (s *site) hangGuard(ctx context.Context, host string) error {
	var before api.ServiceGroup
	m := s.MachineOf(host)
	if err := s.Query(ctx, &before, "service", "show", "writer"); err != nil {
		return err
	}
	if err := s.Script(ctx, m, "touch /run/before; systemctl kill -s STOP roost-guard"); err != nil {
		return err
	}
	untilProof, cancel := context.WithTimeout(ctx, 25*time.Second)
	defer cancel()
	if err := s.Eventually(untilProof, func() error { return s.Script(ctx, m, "test ! -e /run/before") }); err != nil {
		return err
	}
	_, err := s.AwaitGroup(ctx, "writer", func(g *api.ServiceGroup) bool { return g.Epoch > before.Epoch })
	if err != nil {
		return err
	}
	return s.AwaitReport(ctx, host, time.Now())
}

// outage switches something off for a time. No host and no process of the service may restart.
func (s *site) outage(ctx context.Context, host string, d time.Duration, frozen string, set func(on bool) error) error {
	const (
		identity = "cat /proc/sys/kernel/random/boot_id; systemctl show -P MainPID writer"
		freezer  = " /run/roost/guard/workloads/service-writer/cgroup.freeze"
	)
	s.AllowIdle(d)
	before, err := s.onControllers(ctx, identity)
	if err != nil {
		return err
	}
	if err := set(false); err != nil {
		return err
	}
	sleep.For(ctx, d)
	m := s.MachineOf(host)
	err = s.Script(ctx, m, "grep -x "+frozen+freezer)
	if err == nil {
		err = set(true)
	}
	if err == nil {
		err = s.awaitControllers(ctx)
	}
	after, failed := s.onControllers(ctx, identity)
	if before != after {
		err = errors.Join(err, fmt.Errorf("boots and processes were %q, and are %q", before, after))
	}
	if err != nil {
		return err
	}
	if failed != nil {
		return failed
	}
	return s.Eventually(ctx, func() error { return s.Script(ctx, m, "grep -x 0"+freezer) })
}

func (s *site) testFence(ctx context.Context) error {
	active, err := s.Active(ctx)
	host := threeControllers[(slices.Index(threeControllers, active)+1)%3]
	// The alarms of the previous outage outlast it by some seconds, and block a restart until then.
	hasQuorum := func(list []api.Alarm) bool {
		return !e2e.HasAlarm(list, "quorum-lost") && !e2e.HasAlarm(list, "quorum-at-risk")
	}
	if err != nil {
		return err
	}
	if err := s.AwaitVoters(ctx, 3); err != nil {
		return err
	}
	if err := s.AddBMC(ctx, host); err != nil {
		return err
	}
	if err := s.AwaitAlarms(ctx, hasQuorum); err != nil {
		return err
	}
	return s.Roost(ctx, "host", "fence", host, "--test")
}

func (s *site) fenceByOperator(ctx context.Context, host string) error {
	m := s.MachineOf(host)
	set := func(f *spec.Fencing) error { return s.ChangeSite(ctx, func(c *spec.SiteConfig) { c.Fencing = f }) }
	if err := set(&spec.Fencing{Lease: new(false), Power: new(false)}); err != nil {
		return err
	}
	if err := s.AwaitFencing(ctx, host, "unarmed"); err != nil {
		return err
	}
	if err := s.Eventually(ctx, func() error { return s.Script(ctx, m, systemdWatchdog+"1min") }); err != nil {
		return err
	}
	if err := m.PowerOff(); err != nil {
		return err
	}
	if err := s.AwaitFencing(ctx, host, "held"); err != nil {
		return err
	}
	if err := s.AwaitAlarms(ctx,
		func(list []api.Alarm) bool { return e2e.HasAlarm(list, "fencing-held") }); err != nil {
		return err
	}
	if err := s.Roost(ctx, "service", "show", "writer"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "fence", host, "--is-off"); err != nil {
		return err
	}
	if err := s.awaitTakeover(ctx, host, api.ProofPerson); err != nil {
		return err
	}
	if err := m.PowerOn(ctx); err != nil {
		return err
	}
	return set(&spec.Fencing{})
}
