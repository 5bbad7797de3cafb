package e2e

import (
	"context"
	"time"

	"roost/appliance/api"
)

// BringUp is the step that installs the one host and waits until components are ready.
func (s *Site) BringUp(components ...string) {
	s.T.Helper()
	s.Step("discover and install the controller", func(ctx context.Context) error {
		return s.WithSeed(ctx, func() error {
			_, err := s.PowerOnComponents(ctx, components...)
			return err
		})
	})
}

// PowerOnComponents powers the one host on, and waits until components are ready in this boot. A container must then
// listen only on the ports that its release declares.
func (s *Site) PowerOnComponents(ctx context.Context, components ...string) (start time.Time, err error) {
	start = time.Now()
	if err := s.Controller.PowerOn(ctx); err != nil {
		return start, err
	}
	if _, err = s.AwaitHost(ctx, "controller-0", Ready(start, components...)); err != nil || s.Virtual {
		return start, err
	}
	return start, s.CheckPorts(ctx, s.Controller, "1")
}

// TimeToReady is the time from the start of the daemon until a component was ready.
func (s *Site) TimeToReady(ctx context.Context, component string) (time.Duration, error) {
	begin, err := s.Number(ctx, `date +%s%3N -d "$(systemctl show --value -p ExecMainStartTimestamp roostd.service)"`)
	if err != nil {
		return 0, err
	}
	h, err := s.AwaitHost(ctx, "controller-0", Ready(time.Time{}, component))
	if err != nil {
		return 0, err
	}
	return h.Component(component).Since.Sub(time.UnixMilli(int64(begin))).Round(100 * time.Millisecond), nil
}

// HostMemory is what all programs of the one host use, shared pages in proportion, in MiB.
func (s *Site) HostMemory(ctx context.Context) (int, error) {
	return s.Number(ctx, `for p in /proc/[0-9]*; do
		sed -n 's/^Pss: *\([0-9]*\).*/\1/p' $p/smaps_rollup 2>/dev/null || true
	done | awk '{t += $1} END {print int(t/1024)}'`)
}

// UpdateComponents returns the step that updates the one host to release 2, where components must become ready.
func (s *Site) UpdateComponents(components ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := s.Publish(ctx, "2"); err != nil {
			return err
		}
		start := time.Now()
		if err := s.Roost(ctx, "update", "start", s.Digest("2"), "--wait"); err != nil {
			return err
		}
		return s.AwaitComponents(ctx, "2", start, components)
	}
}

// RollBackComponents returns the step that rolls the one host back to release 1, where components must become ready.
func (s *Site) RollBackComponents(components ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		start := time.Now()
		if err := s.Roost(ctx, "host", "rollback", "controller-0"); err != nil {
			return err
		}
		return s.AwaitComponents(ctx, "1", start, components)
	}
}

// AwaitComponents waits until the one host runs release n, with components that have become ready since start.
func (s *Site) AwaitComponents(ctx context.Context, n string, start time.Time, components []string) error {
	_, err := s.AwaitHost(ctx, "controller-0", func(h *api.Host) error {
		if err := s.Runs(n)(h); err != nil {
			return err
		}
		return Ready(start, components...)(h)
	})
	if err == nil {
		s.Figure("from the order to components ready on release "+n, Since(start))
	}
	return err
}
