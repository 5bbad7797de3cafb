package group

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/linux"
	"roost/appliance/linux/guarded"
	"roost/appliance/spec"
	"roost/images"
	"roost/images/sleep"
)

// Systemd is the part of [linux.Jobs] that an agent uses.
type Systemd interface {
	Start(ctx context.Context, unit string) error
	Stop(ctx context.Context, unit string) error
	Kill(ctx context.Context, unit string) error
	State(ctx context.Context, unit string) (string, error)
}

// AgentConfig configures an [Agent].
type AgentConfig struct {
	Root     string // root directory; / outside of tests
	BootID   string
	Services []images.Service
	Site     poll.Site
	Systemd  Systemd
	Reload   func(context.Context) error                     // reloads the unit files
	Ceph     func(context.Context) (*api.Credentials, error) // requests this host's keys of Ceph
	// Watchdogs switches the enforcement of WatchdogSec= for all services of the host.
	Watchdogs func(ctx context.Context, on bool) error
	Unlinked  func() []string    // returns the addresses that the host keeps although their link is down; optional
	Changed   func(group string) // the function is called when an instance has changed its state; optional
	Log       *slog.Logger
}

// Agent runs the instances and standby units that the site assigns to this host.
type Agent struct {
	config   AgentConfig
	guard    guarded.Registry
	loop     poll.Loop[hostStatus, hostOrders]
	runners  []*runner
	draining atomic.Bool
}

// NewAgent returns an agent that continues with the instances of this boot.
func NewAgent(config AgentConfig) (*Agent, error) {
	a := &Agent{config: config, guard: guarded.Registry{Root: config.Root}}
	a.loop = poll.Loop[hostStatus, hostOrders]{
		Site: config.Site, Topic: Topic, BootID: config.BootID, Status: a.status, Apply: a.apply,
	}
	for _, s := range config.Services {
		r := &runner{agent: a, definition: definition{s}, log: config.Log.With("group", s.Name), interrupt: func() {}}
		if err := r.load(); err != nil {
			return nil, err
		}
		a.runners = append(a.runners, r)
	}
	return a, nil
}

func (a *Agent) path(name string) string { return filepath.Join(a.config.Root, name) }

// Wake replaces the open request to the site, whose controller may have failed.
func (a *Agent) Wake() { a.loop.Wake() }

// Run follows the site's orders until ctx ends, and leaves the instances running. Without groups it returns at once.
func (a *Agent) Run(ctx context.Context) error {
	if len(a.runners) == 0 {
		return nil
	}
	for err := a.install(ctx); err != nil; err = a.install(ctx) {
		a.config.Log.Warn("cannot install the units of service groups; retrying", "error", err)
		if !sleep.For(ctx, retryInterval) {
			return nil
		}
	}
	var all sync.WaitGroup
	defer all.Wait()
	for _, r := range a.runners {
		all.Go(func() { r.run(ctx) })
	}
	all.Go(func() { a.suspendWatchdogs(ctx) })
	return a.loop.Run(ctx)
}

// install writes the unit files, once in each boot.
func (a *Agent) install(ctx context.Context) error {
	done := a.path("run/roost/services/.installed")
	if linux.Exists(done) {
		return nil
	}
	for _, r := range a.runners {
		for name, text := range r.files() {
			if err := linux.Replace(a.path(name), []byte(text), 0o644); err != nil {
				return err
			}
		}
	}
	if err := a.config.Reload(ctx); err != nil {
		return err
	}
	return linux.Replace(done, nil, 0o644)
}

// suspendWatchdogs keeps systemd from killing frozen units for their missing keep-alive messages.
func (a *Agent) suspendWatchdogs(ctx context.Context) {
	marker := a.path("run/roost/services/.watchdogs-off") // outlives the daemon
	for off := false; sleep.For(ctx, monitorInterval); {
		var err error
		switch frozen := slices.ContainsFunc(a.runners, (*runner).frozen); {
		case frozen && !off:
			if err = linux.Replace(marker, nil, 0o644); err == nil {
				err = a.config.Watchdogs(ctx, false)
			}
			off = err == nil
		case !frozen && linux.Exists(marker):
			off = false
			err = a.config.Watchdogs(ctx, true)
			if err == nil {
				err = os.Remove(marker)
			}
		}
		if err != nil {
			a.config.Log.Warn("cannot switch the watchdogs of services", "error", err)
		}
	}
}

func (a *Agent) status() hostStatus {
	out := hostStatus{Draining: a.draining.Load(), Groups: map[string]status{}}
	if a.config.Unlinked != nil {
		out.Unlinked = a.config.Unlinked()
	}
	for _, r := range a.runners {
		out.Groups[r.Name] = r.snapshot().reported()
	}
	return out
}

func (a *Agent) apply(orders hostOrders) {
	if orders.BootID != a.config.BootID {
		return // the site has yet to receive a report of this boot
	}
	for _, r := range a.runners {
		r.accept(orders.Groups[r.Name])
	}
}

// Report adds the groups of the running release, and the impact of a restart on them.
func (a *Agent) Report(_ context.Context, report *api.Report) error {
	for _, r := range a.runners {
		report.Supports = append(report.Supports, api.GroupFeature+r.Name)
		if r.Data.Path != "" && linux.Exists(a.path(volumed)) && linux.Exists(a.path("usr/bin/rbd")) {
			report.Supports = append(report.Supports, volumeFeature+r.Name)
		}
	}
	if report.Stop != nil {
		report.Stop = new(report.Stop.Add(a.Impact()))
	}
	return nil
}

// Active reports whether this host has an active instance of a group, and no order to stop it.
func (a *Agent) Active(group string) bool {
	return slices.ContainsFunc(a.runners, func(r *runner) bool {
		s := r.snapshot()
		return r.Name == group && s.State == api.InstanceActive && !s.Order.Stop
	})
}

// Impact returns the impact of a restart of this host.
func (a *Agent) Impact() (out api.RestartImpact) {
	for _, r := range a.runners {
		switch s, name := r.snapshot(), "service group "+r.Name; {
		case s.Order.Instance.Epoch == 0:
		case s.Order.Movable || s.Order.Stop:
			out.Moves = append(out.Moves, "the units of "+name)
		case s.Order.Spread:
			out.Stops = append(out.Stops, "this host's instance of "+name)
		default:
			out.Stops = append(out.Stops, name)
			out.Workloads = append(out.Workloads, name)
		}
	}
	return out
}

// Move asks the site to move the instances away before a restart, and returns those that have yet to leave.
func (a *Agent) Move() []string {
	if !a.draining.Swap(true) {
		a.Wake()
	}
	return a.Impact().Moves
}

// Uncordon undoes Move.
func (a *Agent) Uncordon() {
	if a.draining.Swap(false) {
		a.Wake()
	}
}

// Remaining returns the instances on this host, each with the reason. The site removes them from a locked host.
func (a *Agent) Remaining() (left []string) {
	for _, r := range a.runners {
		switch s := r.snapshot(); {
		case !s.runs() || r.Name == spec.CloudGroup && !s.Order.Movable && !s.Order.Stop:
		case s.Order.Paused && !s.Order.Stop:
			left = append(left, "service group "+r.Name+": it is paused; run roost service resume "+r.Name)
		default:
			left = append(left, "service group "+r.Name+": it is "+string(s.State))
		}
	}
	return left
}
