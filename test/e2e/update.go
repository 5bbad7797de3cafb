package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/images"
)

// Publish pushes release n to the site.
func (s *Site) Publish(ctx context.Context, n string) error {
	return s.Roost(ctx, "release", "push", s.Depot(n), "--release", s.Digest(n))
}

// UpdateAll returns a phase that takes the site, which has these hosts, to release n.
func (s *Site) UpdateAll(n string, hosts ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := s.Publish(ctx, n); err != nil {
			return err
		}
		if err := s.Roost(ctx, "update", "start", s.Digest(n), "--wait"); err != nil {
			return err
		}
		for _, name := range hosts {
			if _, err := s.AwaitHost(ctx, name, s.Runs(n)); err != nil {
				return err
			}
		}
		return nil
	}
}

// Update rolls release 2 out to the worker and the controller, and checks that the controller is updated last.
func (s *Site) Update(ctx context.Context) error {
	if err := s.UpdateAll("2", "worker-0", "controller-0")(ctx); err != nil {
		return err
	}
	var u api.Update
	if err := s.Query(ctx, &u, "update", "status"); err != nil {
		return err
	}
	if last := u.Hosts[len(u.Hosts)-1]; last.Name != "controller-0" || last.Finished.Before(u.Hosts[0].Finished) {
		return fmt.Errorf("the controller was not updated last: %+v", u.Hosts)
	}
	return s.Roost(ctx, "host", "list")
}

// RollBack has the worker leave release 2 for release 1.
func (s *Site) RollBack(ctx context.Context) error {
	if err := s.Roost(ctx, "host", "rollback", "worker-0"); err != nil {
		return err
	}
	back := func(h *api.Host) error {
		if !h.Software.Refuses(images.Digest(s.Digest("2"))) {
			return errors.New("it does not refuse release 2 yet")
		}
		return s.Runs("1")(h)
	}
	if _, err := s.AwaitHost(ctx, "worker-0", back); err != nil {
		return err
	}
	return s.Roost(ctx, "host", "list")
}

// RequestedRollback leaves release 2 for release 1 and takes it again. It comes before the bad releases: they
// overwrite the slot that release 1 is in.
func (s *Site) RequestedRollback(ctx context.Context) error {
	if err := s.RollBack(ctx); err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "clear", "worker-0"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "update", "start", s.Digest("2"), "--only", "worker-0", "--wait"); err != nil {
		return err
	}
	_, err := s.AwaitHost(ctx, "worker-0", s.Runs("2"))
	return err
}

// FailGate returns the step that rolls release 3 out to a host, where its health gate fails.
func (s *Site) FailGate(host string) func(context.Context) error {
	return s.RejectRelease("3", host, func(f *api.Failure) error {
		if f.Gate != "ssh" || len(f.Log) == 0 {
			return fmt.Errorf("want gate ssh and log lines as evidence, got gate %q and %d lines", f.Gate, len(f.Log))
		}
		return nil
	})
}

// RejectRelease returns the step that rolls a bad release out to a host. The host must return to release 2 by itself,
// report why, and refuse the bad release afterwards.
func (s *Site) RejectRelease(n, host string, check func(*api.Failure) error) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := s.Publish(ctx, n); err != nil {
			return err
		}
		h, err := s.failTrial(ctx, n, host)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(h.Software.Failures, func(f api.Failure) bool { return string(f.Release) == s.Digest(n) })
		if i < 0 {
			return fmt.Errorf("%s reports no failure of release %s", host, n)
		}
		fmt.Fprintf(s.Out, "      %s reports: %s\n", host, h.Software.Failures[i].Reason)
		if err := check(&h.Software.Failures[i]); err != nil {
			return fmt.Errorf("evidence of %s: %w", host, err)
		}
		return s.checkRefusal(ctx, n, host)
	}
}

// failTrial starts an update that must fail, and returns the host once it runs release 2 again.
func (s *Site) failTrial(ctx context.Context, n, host string) (*api.Host, error) {
	start := time.Now()
	watching, stop := context.WithCancel(ctx)
	defer stop()
	fell := make(chan time.Time, 1)
	go func() { fell <- lastFall(watching, s.MachineOf(host)) }()
	if err := s.Roost(ctx, "update", "start", s.Digest(n), "--only", host, "--wait"); err == nil {
		return nil, fmt.Errorf("%s committed release %s, which is broken", host, n)
	}
	h, err := s.AwaitHost(ctx, host, s.Runs("2"))
	if err != nil {
		return nil, err
	}
	stop()
	s.Figure(host+": start of the update to back on release 2", Since(start))
	if at := <-fell; !at.IsZero() {
		s.Figure(host+": end of the failed trial to back on release 2 (target 180 s)", Since(at))
	}
	return h, nil
}

// checkRefusal checks the alarms of a failed release, and that the host does not take it again until it is cleared.
func (s *Site) checkRefusal(ctx context.Context, n, host string) error {
	if err := s.AwaitAlarms(ctx, func(list []api.Alarm) bool {
		return HasAlarm(list, "update-paused") && HasAlarm(list, "release-refused")
	}); err != nil {
		return err
	}
	if err := s.Roost(ctx, "update", "abort"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "update", "start", s.Digest(n), "--only", host, "--wait"); err == nil {
		return fmt.Errorf("%s took release %s again, which failed on it", host, n)
	}
	if err := s.Roost(ctx, "update", "abort"); err != nil && !strings.Contains(err.Error(), "done") {
		return err
	}
	return s.Roost(ctx, "host", "clear", host)
}

// lastFall follows a console until ctx ends, and returns when the machine last fell: by a panic, or by the restart
// that a failed gate leads to.
func lastFall(ctx context.Context, m *lab.Machine) time.Time {
	var at time.Time
	seen := -1
	tick := time.NewTicker(500 * time.Millisecond)
	defer tick.Stop()
	for {
		if n, err := falls(m.ConsoleLog()); err == nil {
			if seen >= 0 && n > seen {
				at = time.Now()
			}
			seen = n
		}
		select {
		case <-ctx.Done():
			return at
		case <-tick.C:
		}
	}
}

func falls(console string) (int, error) {
	b, err := os.ReadFile(console)
	if err != nil {
		return 0, err
	}
	// A panic restarts the machine with a line of its own, not with the second of these.
	return bytes.Count(b, []byte("Kernel panic - not syncing")) + bytes.Count(b, []byte("reboot: Restarting system")),
		nil
}
