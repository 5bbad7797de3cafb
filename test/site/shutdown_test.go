package site

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/command"
	"roost/appliance/manager/host"
	"roost/images/durable"
)

// outlet is the power supply of a machine with workloads.
type outlet struct {
	load
	off, on chan struct{}
}

// plug gives a machine the parts that a shutdown of the site needs.
func (l *lab) plug(m *machine, loops *sync.WaitGroup) *outlet {
	o := &outlet{off: make(chan struct{}), on: make(chan struct{})}
	m.more = func(boot context.Context, node *host.Agent, state *durable.Dir, bootID string, off func()) {
		if o.isOff() {
			select {
			case <-o.on:
			case <-boot.Done():
			}
		}
		restarts := &host.Restarts{Files: state, Boot: bootID, Log: l.log,
			Ask:      func(context.Context) api.RestartImpact { return api.RestartImpact{} },
			Reboot:   func(context.Context) error { return errors.New("no restart is expected") },
			PowerOff: func(ctx context.Context) error { close(o.off); off(); <-ctx.Done(); return nil }}
		shutdowns := &host.SiteShutdowns{Restarts: restarts, Files: state, Boot: bootID, Log: l.log,
			Stop: func(ctx context.Context) []string { return o.Drain(ctx, false) }}
		if err := errors.Join(restarts.Load(), shutdowns.Load()); err != nil {
			l.t.Error(err)
		}
		node.Parts = append(node.Parts, restarts, shutdowns, host.Facts(func(_ context.Context, r *api.Report) error {
			r.Stop = &api.RestartImpact{Workloads: []string{"1 pods"}}
			return nil
		}))
		loops.Go(func() { _ = restarts.Run(boot) })
		loops.Go(func() { _ = shutdowns.Run(boot) })
	}
	return o
}

func (o *outlet) isOff() bool {
	select {
	case <-o.off:
		return true
	default:
		return false
	}
}

// TestSiteShutdown shuts down a controller and a worker. The control plane restarts in the middle, and the hosts return
// before the deadline.
func TestSiteShutdown(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.offline = 10 * time.Minute
	controller := l.machine(0)
	worker := l.machine(1)
	var loops sync.WaitGroup
	last := l.plug(controller, &loops)
	first := l.plug(worker, &loops)
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(func() { cancel(); loops.Wait() })
	s := &refusing{lab: l, ctx: ctx}
	s.saveContext()
	one := l.found(ctx, controller)
	l.startController(controller)
	l.push(filepath.Join(l.dir, "depot"), one)
	loops.Go(func() { _ = controller.run(ctx) })
	l.admit(ctx, worker)
	l.await("worker-0", func(h *api.Host) bool { return h.Phase == api.Installed })
	loops.Go(func() { _ = worker.run(ctx) })
	both := func(check func(*api.Host) bool) { l.await("controller-0", check); l.await("worker-0", check) }
	both(serving)

	s.prints([]string{"stops 1 pods", "power-off-workers  worker-0", "power-off-all      controller-0"},
		"site", "shutdown", "--dry-run")
	s.expects([]string{"nothing was changed", "--yes"}, "site", "shutdown")
	last.set("a VM is shutting down")
	for _, flag := range []string{"--yes", "--force"} {
		s.prints([]string{"in stage stop-workloads"}, "site", "shutdown", flag, "--timeout", "1h")
	}
	l.await("worker-0", func(h *api.Host) bool { return h.ShutdownStage == api.StopWorkloads })
	l.stop()
	l.startController(controller)
	l.await("controller-0", func(h *api.Host) bool { return strings.Contains(h.Reason, "waiting for: a VM") })
	if first.isOff() {
		t.Error("the worker is off while the controller has a workload")
	}

	last.set()
	<-first.off
	l.await("controller-0", func(h *api.Host) bool { return h.ShutdownStage == api.PowerOffWorkers })
	if last.isOff() {
		t.Error("the controller is off before the worker is offline")
	}
	l.advance(l.offline + time.Second)
	l.await("worker-0", func(h *api.Host) bool { return h.Reason == "shut down by ann" })
	<-last.off

	close(first.on)
	close(last.on)
	both(func(h *api.Host) bool {
		return serving(h) && h.Restart == nil && h.Lock == nil && h.ShutdownStage == "" && len(h.Boots) == 0
	})
	s.expects([]string{"nothing was changed"}, "site", "shutdown")
	if out, err := l.run(command.Audit()); err != nil || strings.Count(out, "continue shutdown of site") != 2 {
		t.Errorf("the audit log is %s: %v", out, err)
	}
}
