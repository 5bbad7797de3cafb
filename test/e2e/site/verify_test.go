package site

import (
	"context"
	"errors"
	"fmt"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab/redfish"
	"roost/test/e2e"
)

type statuses = map[string]api.CheckStatus

// verifySteps need three controllers and a worker.
func (s *site) verifySteps() {
	s.T.Helper()
	s.Step("a drill resets the worker, and fences it by lease", func(ctx context.Context) error {
		if err := s.Refused(ctx, []string{"add --yes"}, "site", "verify", "--drill", "worker-0"); err != nil {
			return err
		}
		return s.drill(ctx, "worker-0")
	})
	s.Step("roost site verify measures all hosts", func(ctx context.Context) error {
		err := s.AddBMC(ctx, "worker-0")
		began := time.Now()
		_, failed := s.Verify(ctx, statuses{
			"worker-0 watchdog": api.CheckPassed, "worker-0 bmc": api.CheckPassed, "worker-0 clock": api.CheckPassed,
			"worker-0 mtu": api.CheckPassed, "worker-0 throughput": api.CheckPassed,
			"worker-0 latency": api.CheckSkipped, "controller-0 bmc": api.CheckWarning,
		})
		s.Figure("roost site verify on four hosts (target 5 min)", e2e.Since(began))
		return errors.Join(err, failed)
	})
	s.Step("it finds a missing watchdog, a wrong BMC, a small MTU and a slow link", s.verifyBrokenWorker)
	s.Step("a drill finds a watchdog that does not reset, and fences by power", func(ctx context.Context) error {
		err := s.confineDaemon(ctx, "touch /run/dud", "BindPaths=/run/dud:/run/host/watchdog")
		_, failed := s.Verify(ctx, statuses{
			"worker-0 drill-watchdog": api.CheckFailed, "worker-0 drill-fence": api.CheckPassed,
			"worker-0 drill-return": api.CheckPassed,
		}, "--drill", "worker-0", "--yes")
		if err != nil {
			return err
		}
		if failed != nil {
			return failed
		}
		if err := s.checkLock(ctx, "worker-0", true); err != nil {
			return err
		}
		return s.Roost(ctx, "host", "unlock", "worker-0")
	})
	s.Step("a drill of the active controller needs --force, and fails over", func(ctx context.Context) error {
		active, err := s.Active(ctx)
		if err != nil {
			return err
		}
		if err := s.Refused(ctx, []string{"--force"}, "site", "verify", "--drill", active, "--yes"); err != nil {
			return err
		}
		return s.drill(ctx, active, "--force")
	})
}

// drill runs a drill that passes.
func (s *site) drill(ctx context.Context, host string, flags ...string) error {
	v, err := s.Verify(ctx, statuses{host + " drill-watchdog": api.CheckPassed, host + " drill-boot": api.CheckPassed},
		append(flags, "--drill", host, "--yes")...)
	for _, r := range v.Results {
		s.Figure(r.Check+" of "+host, r.Detail)
		if r.Status == api.CheckFailed {
			err = errors.Join(err, errors.New(r.Check+" failed"))
		}
	}
	if len(flags) == 0 && len(v.Results) != 4 { // an active controller may be elected again, and is then not fenced
		err = errors.Join(err, errors.New("the drill has no fence"))
	}
	if err != nil {
		return err
	}
	return s.checkLock(ctx, host, false)
}

func (s *site) checkLock(ctx context.Context, host string, want bool) error {
	h, err := s.AwaitHost(ctx, host, func(*api.Host) error { return nil })
	if err == nil && (h.Lock != nil) != want {
		err = fmt.Errorf("%s is %s", host, h.Administrative)
	}
	return err
}

// confineDaemon runs a script on the worker, and restarts its daemon with these settings until the next boot.
func (s *site) confineDaemon(ctx context.Context, script, settings string) error {
	const dir = "/run/systemd/system/roostd.service.d"
	err := s.Script(ctx, s.Worker, fmt.Sprintf("set -e; %s; mkdir -p %s; printf '[Service]\n%s\n' >%[2]s/verify.conf; "+
		"systemctl daemon-reload; systemctl restart roostd", script, dir, settings))
	if err != nil {
		return err
	}
	return s.AwaitReport(ctx, "worker-0", time.Now())
}

// verifyBrokenWorker also lets the worker believe that its kernel is a real-time one.
func (s *site) verifyBrokenWorker(ctx context.Context) error {
	const link = `link=$(ip -o -4 address show scope global | head -1 | cut -d' ' -f2); `
	_, err := s.Worker.StartBMC(redfish.OtherMachine)
	if err == nil {
		err = s.confineDaemon(ctx, link+"ip link set $link mtu 1400; "+
			"tc qdisc add dev $link root tbf rate 50mbit burst 32k latency 50ms; echo PREEMPT_RT >/run/version",
			"TemporaryFileSystem=/run/host\nBindReadOnlyPaths=/run/version:/proc/version")
	}
	v, failed := s.Verify(ctx, statuses{
		"worker-0 watchdog": api.CheckFailed, "worker-0 bmc": api.CheckFailed, "worker-0 throughput": api.CheckFailed,
	})
	found := 0
	for _, r := range v.Results {
		if r.Check == "mtu" && r.Status == api.CheckFailed && r.Value != nil ||
			r.Check == "latency" && r.Status != api.CheckSkipped { // a container may get no real-time priority
			found++
		}
	}
	if found != 2 {
		err = errors.Join(err, errors.New("want one path with a small MTU, and one check of the latency"))
	}
	_, restored := s.Worker.StartBMC()
	if err != nil {
		return err
	}
	if failed != nil {
		return failed
	}
	if restored != nil {
		return restored
	}
	if err := s.Refused(ctx, []string{"checks failed"}, "site", "verify", "--last"); err != nil {
		return err
	}
	if err := s.Script(ctx, s.Worker, link+"ip link set $link mtu 1500; tc qdisc del dev $link root"); err != nil {
		return err
	}
	return s.Roost(ctx, "host", "bmc", "worker-0", "--check")
}
