package site

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/images/sleep"
	"roost/test/scenario"
)

// nemesisSteps run an exclusive service on three controllers with two networks, under seeded faults.
func (s *site) nemesisSteps() {
	s.T.Helper()
	random := rand.New(rand.NewPCG(scenario.Seed(s.T), 0))
	s.Step("an exclusive service starts", func(ctx context.Context) error {
		if err := s.AwaitMoved(ctx); err != nil {
			return err
		}
		return s.ConfigureService(ctx, "writer", spec.Service{Exclusive: true})
	})
	for network := range 2 {
		s.withOwner(fmt.Sprintf("round %d: one network works, so nothing is fenced or frozen", network),
			func(ctx context.Context, host string) error { return s.failOneNetwork(ctx, host, network, random) })
		s.withOwner(fmt.Sprintf("round %d: the owner is cut off until about its fence", network),
			func(ctx context.Context, host string) error {
				return s.isolate(ctx, host, 20*time.Second+time.Duration(random.Int64N(int64(15*time.Second))))
			})
	}
	s.withOwner("the owner is cut off until it is fenced, and the epochs never interleave",
		func(ctx context.Context, host string) error {
			err := s.isolate(ctx, host, 100*time.Second) // also if silence counts from a minute after the last fault
			if _, moved := s.AwaitInstance(ctx, "writer", host); err != nil || moved != nil {
				return errors.Join(err, moved)
			}
			_, err = s.writerLog(ctx)
			return err
		})
}

// failOneNetwork disturbs one network and the control planes for longer than a fence takes.
func (s *site) failOneNetwork(ctx context.Context, owner string, network int, random *rand.Rand) error {
	state := func() (string, error) {
		var g api.ServiceGroup
		var f api.HostFencing
		boots, err := s.onControllers(ctx, "cat /proc/sys/kernel/random/boot_id; systemctl show -P MainPID writer")
		if err != nil {
			return "", err
		}
		if err := s.Query(ctx, &g, "service", "show", "writer"); err != nil {
			return "", err
		}
		if err := s.Query(ctx, &f, "host", "fence", owner); err != nil {
			return "", err
		}
		return fmt.Sprintf("epoch %d, %d freezes, boots and processes %q", g.Epoch, f.Guard.Freezes, boots), nil
	}
	before, err := state()
	if err == nil {
		err = s.MachineOf(owner).SetNICCable(network, false)
	}
	for range 8 {
		m := s.MachineOf(threeControllers[random.IntN(3)])
		if random.IntN(4) == 0 {
			if err == nil {
				err = s.Script(ctx, m, "systemctl kill -s KILL roost-control || true")
			}
		} else if m != s.MachineOf(owner) {
			if err == nil {
				err = m.SetNICCable(network, random.IntN(3) == 0)
			}
		}
		sleep.For(ctx, 5*time.Second)
	}
	if err != nil {
		return err
	}
	if err := s.Lab.SetSwitch([]string{lab.Bridge, lab.SecondBridge}[network], true); err != nil {
		return err
	}
	if err := s.awaitControllers(ctx); err != nil {
		return err
	}
	after, err := state()
	if err == nil && after != before {
		err = fmt.Errorf("the service had %s, and has %s", before, after)
	}
	return err
}

// isolate pulls both cables of a host for a time.
func (s *site) isolate(ctx context.Context, host string, d time.Duration) error {
	m := s.MachineOf(host)
	err := m.SetNICCable(0, false)
	if err == nil {
		err = m.SetNICCable(1, false)
	}
	sleep.For(ctx, d)
	if err != nil {
		return err
	}
	if err := m.SetNICCable(0, true); err != nil {
		return err
	}
	if err := m.SetNICCable(1, true); err != nil {
		return err
	}
	return s.awaitControllers(ctx)
}

// awaitControllers waits for a new report of each controller.
func (s *site) awaitControllers(ctx context.Context) (err error) {
	since := time.Now()
	for _, host := range threeControllers {
		if err == nil {
			err = s.AwaitReport(ctx, host, since)
		}
	}
	return err
}
