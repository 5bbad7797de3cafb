package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/images/sleep"
)

// AwaitHost watches the site until the host of that name or MAC address satisfies want.
func (s *Site) AwaitHost(ctx context.Context, name string, want func(*api.Host) error) (*api.Host, error) {
	var found *api.Host
	last := errors.New("the site does not answer")
	for {
		// The watch ends when the controller restarts, so its error says less than the last state of the host.
		_ = watch(ctx, s, func(hosts []api.Host) bool {
			last = errors.New("the site does not know it")
			for i := range hosts {
				h := &hosts[i]
				s.Progress(stateOf(h))
				if found == nil && (h.Name == name || slices.Contains(h.MACs, name)) {
					last = want(h)
					if last == nil {
						found = h
					}
				}
			}
			return found != nil
		}, "host", "list")
		if found != nil {
			return found, nil
		}
		if !sleep.For(ctx, time.Second) {
			return nil, fmt.Errorf("%s is not as wanted: %w", name, last)
		}
	}
}

// followHosts counts new states of hosts as progress, until stop is called.
func (s *Site) followHosts(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var following sync.WaitGroup
	following.Go(func() { _, _ = s.AwaitHost(ctx, "", nil) }) // no host has that name
	return func() {
		cancel()
		following.Wait()
	}
}

// stateOf is the part of a host's record that changes when the host advances, and not with each heartbeat.
func stateOf(h *api.Host) string {
	state := fmt.Sprint(h.Name, " ", h.Phase, " ", h.Availability, " ", h.Software.Phase, " ", h.Software.Progress)
	for _, c := range h.Components {
		state += fmt.Sprint(", ", c.Name, " ", c.State, " ", c.Step)
	}
	return state
}

// watch follows a listing verb with --watch until done returns true, or the command ends.
func watch[T any](ctx context.Context, s *Site, done func(T) bool, verb ...string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cmd := s.Command(ctx, append(verb, "--watch", "-o", "json")...)
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := s.Lab.Start(cmd); err != nil {
		return err
	}
	defer func() {
		cancel()
		_ = cmd.Wait() // it was stopped
	}()
	for decoder := json.NewDecoder(out); ; {
		var list T
		if err := decoder.Decode(&list); err != nil || done(list) {
			return err
		}
	}
}

// Serving demands a host in service with every gate passed.
func Serving(h *api.Host) error {
	if h.Phase != api.InService || h.Administrative != api.Unlocked || h.Operational != api.Enabled ||
		h.Availability != api.Available {
		return fmt.Errorf("it is %s, %s, %s, %s %s", h.Phase, h.Administrative, h.Operational, h.Availability, h.Reason)
	}
	return nil
}

// Discovered demands a host that waits for approval.
func Discovered(h *api.Host) error {
	if h.Phase != api.Discovered {
		return fmt.Errorf("it is %s", h.Phase)
	}
	return nil
}

// Runs demands a host in service that has committed release n.
func (s *Site) Runs(n string) func(h *api.Host) error {
	return func(h *api.Host) error {
		if err := Serving(h); err != nil {
			return err
		}
		r := h.Software.Running
		if r == nil || string(r.Digest) != s.Digest(n) || h.Software.Trial {
			return fmt.Errorf("it runs %+v, trial %v", r, h.Software.Trial)
		}
		return nil
	}
}

// Ready demands a host that serves with all of some components ready, and since a time.
func Ready(since time.Time, components ...string) func(*api.Host) error {
	return func(h *api.Host) error {
		if err := HasReady(since, components...)(h); err != nil {
			return err
		}
		return Serving(h)
	}
}

// HasReady is [Ready] for a host that may still wait for other components.
func HasReady(since time.Time, components ...string) func(*api.Host) error {
	return func(h *api.Host) error {
		for _, name := range components {
			c := h.Component(name)
			if c == nil {
				return errors.New("it says nothing of " + name)
			}
			if c.State != api.Ready {
				return fmt.Errorf("its %s is %s, step %d of %d, %s: %s", name, c.State, c.Done+1,
					c.Steps, c.Step, c.Reason)
			}
			if c.Since.Before(since) {
				return fmt.Errorf("its %s is ready since %s, which is too early", name, c.Since)
			}
		}
		return nil
	}
}

// AwaitReport waits until a host in service has reported since a moment.
func (s *Site) AwaitReport(ctx context.Context, name string, since time.Time) error {
	_, err := s.AwaitHost(ctx, name, func(h *api.Host) error {
		if h.LastSeen.Before(since) {
			return fmt.Errorf("it was last seen at %s", h.LastSeen)
		}
		return Serving(h)
	})
	return err
}

// CheckNoRestart checks that no daemon of a container has started since a time, and that it has not become the active
// controller.
func (s *Site) CheckNoRestart(ctx context.Context, m *lab.Machine, since time.Time) error {
	return s.Script(ctx, m, fmt.Sprintf("journalctl -q -u roostd -u roost-control --since @%d >/run/said\n"+
		"! grep -E 'Started roost|is the active one' /run/said >&2", since.Unix()+1))
}

// AgeBackups makes the hourly backup of a controller due in ten minutes. The check that it returns fails until that
// backup has been made.
func (s *Site) AgeBackups(ctx context.Context, m *lab.Machine) (check func() error, err error) {
	const dir = "cd /var/lib/roost/control/backup; "
	const age = dir + `until ls *.backup; do sleep 1; done; mv "$(ls *.backup | tail -1)" newest; rm -f *.backup
		mv newest "$(date -u -d '50 minutes ago' +%Y%m%dT%H%M%S.000Z).backup"`
	return func() error { return s.Script(ctx, m, dir+`[ "$(ls *.backup | wc -l)" -gt 1 ]`) }, s.Script(ctx, m, age)
}
