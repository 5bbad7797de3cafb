package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/images/sleep"
)

// fault takes hosts away, and brings them back.
type fault struct {
	name   string
	inject func(hosts ...string) error
	repair func(ctx context.Context, hosts ...string) error
}

func (s *site) powerCut() fault { return fault{"power", s.powerOff, s.powerOn} }

func (s *site) cableCut() fault {
	return fault{
		name:   "cable",
		inject: func(hosts ...string) error { return s.setCables(false, hosts...) },
		repair: func(ctx context.Context, hosts ...string) error {
			err := s.setCables(true, hosts...)
			for _, host := range hosts {
				if err == nil && s.machines[host].Kind == lab.Container {
					err = s.replaceEvicted(ctx, host)
				}
			}
			return err
		},
	}
}

// replaceEvicted deletes the writer's pod on a host if CephFS has evicted its ceph-fuse. Unlike the kernel's client,
// that never mounts again.
func (s *site) replaceEvicted(ctx context.Context, host string) error {
	restored := time.Now()
	return s.await(ctx, func() error {
		results := s.ledger.of(client{sharedVolume, host}).since(restored)
		if results.steady() {
			return nil
		}
		if len(results.failed()) < 10 {
			return fmt.Errorf("the shared volume on %s is blocked", host)
		}
		_, err := s.kubectl(ctx, "delete", "pods", "--selector=app=writer", "--field-selector=spec.nodeName="+host,
			"--wait=false")
		return err
	})
}

// loseHost are the steps in which one host fails and returns. The others must not be affected by either.
func (s *site) loseHost(f fault, host string) {
	s.T.Helper()
	others := s.except(host)
	s.Step(fmt.Sprintf("%s loses its %s: all clients continue", host, f.name),
		s.sparing(others, f.name+" lost", func(ctx context.Context) error {
			active, err := s.Active(ctx)
			if err != nil {
				return err
			}
			if err := f.inject(host); err != nil {
				return err
			}
			s.Figure("active controller at that time", active)
			if err := s.awaitFailover(ctx, host); err != nil {
				return err
			}
			if err := s.await(ctx, func() error { return s.checkServices(ctx, others) }); err != nil {
				return err
			}
			if err := s.Roost(ctx, "site", "status"); err != nil {
				return err
			}
			return s.Roost(ctx, "alarm", "list")
		}))
	s.Step(host+" returns: the site heals", s.sparing(others, f.name+" restored", func(ctx context.Context) error {
		if err := f.repair(ctx, host); err != nil {
			return err
		}
		return s.awaitHealed(ctx)
	}))
}

// awaitFailover waits until the site has noticed the loss of a host, and all clients succeed without it.
func (s *site) awaitFailover(ctx context.Context, host string) error {
	if err := s.awaitHost(ctx, host, offline); err != nil {
		return err
	}
	if s.kubernetes {
		if err := s.await(ctx, func() error {
			nodes, err := s.nodes(ctx)
			if err != nil || nodes[host].Status == "True" {
				return errors.Join(err, fmt.Errorf("node %s is still ready", host))
			}
			return s.checkMetrics(ctx, s.except(host))
		}); err != nil {
			return err
		}
	}
	return s.awaitSteady(ctx, time.Now(), s.except(host))
}

// awaitHealed waits until the site is redundant, and all clients succeed.
func (s *site) awaitHealed(ctx context.Context) error {
	if err := s.awaitHealthy(ctx); err != nil {
		return err
	}
	if slices.Contains(s.kinds, podService) {
		if err := s.await(ctx, func() error { return s.checkReplicas(ctx) }); err != nil {
			return err
		}
	}
	return s.awaitSteady(ctx, time.Now(), s.hosts)
}

// sparing returns a step during which some hosts must be neither failed nor offline, and their nodes must stay ready. A
// violation fails the test, but does not end it. The step measures the pauses of their clients, as figures of an event.
func (s *site) sparing(hosts []string, event string, run func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		before, err := s.nodes(ctx)
		if err != nil {
			return err
		}
		stop := s.watchAvailability(ctx, hosts)
		start := time.Now()
		err = run(ctx)
		stop()
		s.measure(event, start, hosts, s.kinds...)
		if err != nil {
			return err
		}
		after, err := s.nodes(ctx)
		for _, name := range hosts {
			if err == nil && after[name] != before[name] {
				s.T.Errorf("the healthy node %s was %v, and is %v", name, before[name], after[name])
			}
		}
		return err
	}
}

func (s *site) watchAvailability(ctx context.Context, hosts []string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	for _, name := range hosts {
		watching.Go(func() {
			if h, err := s.AwaitHost(ctx, name, func(h *api.Host) error {
				if h.Availability != api.Failed && h.Availability != api.Offline {
					return errors.New("it works")
				}
				return nil
			}); err == nil {
				s.T.Errorf("at %s the healthy host %s is %s: %s", time.Now().Format(time.TimeOnly), name,
					h.Availability, h.Reason)
			}
		})
	}
	return func() {
		cancel()
		watching.Wait()
	}
}

// measure records for each kind of client how long an event has disturbed it: the longest pause of a writer, and for
// the others the time until the last error.
func (s *site) measure(event string, start time.Time, hosts []string, kinds ...kind) {
	var values []string
	for _, k := range kinds {
		var longest time.Duration
		name := fmt.Sprintf("%s: longest pause of %s", event, k)
		for _, c := range clientsOf(k, hosts) {
			h := s.ledger.of(c).since(start)
			if k.stores() {
				longest = max(longest, h.pause(start, time.Now()))
				continue
			}
			name = fmt.Sprintf("%s: longest time to the last error of %s", event, k)
			if failed := h.failed(); len(failed) > 0 {
				longest = max(longest, failed[len(failed)-1].at.Sub(start))
			}
		}
		longest = longest.Round(100 * time.Millisecond)
		s.longest[name] = max(s.longest[name], longest)
		values = append(values, fmt.Sprint(string(k), " ", longest))
	}
	fmt.Fprintf(s.Out, "      %s: %s\n", event, strings.Join(values, ", "))
}

// recordPauses adds the worst case of each measurement to the figures.
func (s *site) recordPauses() {
	for _, name := range slices.Sorted(maps.Keys(s.longest)) {
		s.Figure(name, s.longest[name].String())
	}
}

// finish is the step that verifies all records.
func (s *site) finish() {
	s.T.Helper()
	s.recordPauses()
	s.Step("no acknowledged record is lost", func(ctx context.Context) error {
		if err := s.verify(ctx); err != nil {
			return err
		}
		return s.Roost(ctx, "alarm", "list")
	})
}

// loseAll is the step in which all hosts fail for some time, and those of back return.
func (s *site) loseAll(f fault, length time.Duration, back ...string) {
	s.T.Helper()
	s.Step(fmt.Sprintf("all hosts lose their %s, and %d return", f.name, len(back)), func(ctx context.Context) error {
		if err := f.inject(s.hosts...); err != nil {
			return err
		}
		sleep.For(ctx, length)
		start := time.Now()
		if err := f.repair(ctx, back...); err != nil {
			return err
		}
		if err := s.awaitSteady(ctx, start, back); err != nil {
			return err
		}
		var last time.Duration
		var values []string
		for _, k := range []kind{kubernetesAPI, rbdImage, cephFS, bucket} {
			if h := s.ledger.of(client{k, outside}).since(start).acknowledged(); len(h) > 0 {
				took := h[0].at.Sub(start).Round(100 * time.Millisecond)
				last = max(last, took)
				values = append(values, fmt.Sprint(k, " ", took))
			}
		}
		s.Figure(fmt.Sprintf("from the %s of %d hosts until all APIs accept writes", f.name, len(back)),
			fmt.Sprintf("%s (%s)", last, strings.Join(values, ", ")))
		if len(back) < len(s.hosts) {
			return nil
		}
		return s.awaitHealed(ctx)
	})
}

// restart is the step in which the operator restarts a host.
func (s *site) restart(host string) {
	s.T.Helper()
	s.Step("restart "+host+" by plan", s.sparing(s.except(host), "planned restart", func(ctx context.Context) error {
		if err := s.Roost(ctx, "host", "restart", host, "--wait"); err != nil {
			return err
		}
		return s.awaitHealed(ctx)
	}))
}
