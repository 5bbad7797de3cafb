package site

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// networkTrialSteps give the worker an address at which it cannot reach its site, and both hosts an MTU that their
// switch does not allow. The hosts must roll back by themselves.
func (s *site) networkTrialSteps() {
	s.T.Helper()
	s.Step("names below .local resolve", s.resolveLocal)
	s.Step("a new address does not reach the site: the worker rolls back", s.cutOff)
	s.Step("the worker applies a change of the site, and keeps its previous network", s.changeAfterRollback)
	s.Step("a working address is confirmed", s.readdress)
	s.Step("the worker takes an MTU of 9000, which the controller does not use toward it", s.jumboWorker)
	s.Step("the controller takes it too, loses full-size packets, and restores its MTU", s.jumboController)
	s.Step("without mtu the worker has its original one again", s.plainWorker)
}

func (s *site) address(ctx context.Context, address string) error {
	return s.ChangeHost(ctx, "worker-0", func(c *spec.Config) {
		c.Interfaces = []spec.Interface{{MAC: s.Worker.MAC(), Addresses: []string{address + "/24"}}}
	})
}

func (s *site) cutOff(ctx context.Context) error {
	s.AllowIdle(5 * time.Minute) // the worker tries the address for some minutes
	if err := s.address(ctx, "192.0.2.50"); err != nil {
		return err
	}
	start := time.Now()
	if _, err := s.AwaitHost(ctx, "worker-0", func(h *api.Host) error {
		if h.Availability != api.Offline {
			return fmt.Errorf("it is %s", h.Availability)
		}
		return nil
	}); err != nil {
		return err
	}
	_, err := s.AwaitHost(ctx, "worker-0", func(h *api.Host) error {
		if !strings.Contains(h.ConfigError, "was rolled back") {
			return fmt.Errorf("it is %s: %q", h.Availability, h.Reason)
		}
		if h.Availability != api.Available {
			return fmt.Errorf("it is %s", h.Availability)
		}
		return nil
	})
	if err == nil {
		s.Figure("from a wrong address to the rollback", e2e.Since(start))
	}
	return err
}

func (s *site) changeAfterRollback(ctx context.Context) error {
	const entry = "10.77.0.9 after-rollback.example"
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) { c.Hosts = append(c.Hosts, entry) }); err != nil {
		return err
	}
	if err := s.Eventually(ctx, func() error {
		return s.Script(ctx, s.Worker, "grep -F '"+entry+"' /etc/hosts")
	}); err != nil {
		return err
	}
	// A trial would have been recorded before the line was written.
	return s.Script(ctx, s.Worker, `! grep '"trial"' /var/lib/roost/config.json && ! ip address | grep -F 192.0.2.50`)
}

func (s *site) readdress(ctx context.Context) error {
	const address = "10.77.0.50"
	if err := s.address(ctx, address); err != nil {
		return err
	}
	_, err := s.AwaitHost(ctx, "worker-0", func(h *api.Host) error {
		if !slices.Contains(h.Addresses, address) || h.NetworkTrial || h.ConfigError != "" {
			return fmt.Errorf("it has the addresses %v, and the reason %q", h.Addresses, h.Reason)
		}
		return e2e.Serving(h)
	})
	return err
}

func (s *site) setMTU(ctx context.Context, host string, mtu int) error {
	return s.ChangeHost(ctx, host, func(c *spec.Config) { c.Interfaces[0].MTU = mtu })
}

// awaitMTU waits until a host has no network on trial, and its NIC has an MTU.
func (s *site) awaitMTU(ctx context.Context, host string, m *lab.Machine, mtu int) error {
	_, err := s.AwaitHost(ctx, host, func(*api.Host) error {
		_, err := s.Exec(ctx, m, fmt.Sprintf(
			`! grep '"trial"' /var/lib/roost/config.json && ip link show eth0 | grep 'mtu %d '`, mtu))
		return err
	})
	return err
}

func (s *site) jumboWorker(ctx context.Context) error {
	if err := s.setMTU(ctx, "worker-0", 9000); err != nil {
		return err
	}
	return s.awaitMTU(ctx, "worker-0", s.Worker, 9000)
}

// jumboController changes the active controller, which always reaches itself. The ports of the lab stay at 1500.
func (s *site) jumboController(ctx context.Context) error {
	s.AllowIdle(5 * time.Minute)
	if err := s.setMTU(ctx, "controller-0", 9000); err != nil {
		return err
	}
	_, err := s.AwaitHost(ctx, "controller-0", func(h *api.Host) error {
		if !strings.Contains(h.ConfigError, "answers small packets but not full-size ones") {
			return fmt.Errorf("it is %s: %q", h.Availability, h.Reason)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return s.awaitMTU(ctx, "controller-0", s.Controller, 1500)
}

func (s *site) plainWorker(ctx context.Context) error {
	if err := s.setMTU(ctx, "worker-0", 0); err != nil {
		return err
	}
	return s.awaitMTU(ctx, "worker-0", s.Worker, 1500)
}
