package site

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/e2e"
)

const twoNetworksAddress = "10.77.0.100"

// TestTwoNetworks fails the first network of a worker, of the active controller, and of all hosts. It then injects
// random faults under an exclusive service.
func TestTwoNetworks(t *testing.T) {
	s := start(t, "two-networks")
	s.Build("1", "edge-services")
	s.MakeSiteWithTwoNetworks(e2e.Containers("1")[:4])
	s.InstallPair()
	s.Step("two more controllers join", s.GrowToThree)
	s.Step("all hosts confirm their networks, and the site gets an address", func(ctx context.Context) error {
		set := func(c *spec.SiteConfig) { c.Addresses = []string{twoNetworksAddress + "/24"} }
		if err := s.AwaitMoved(ctx); err != nil {
			return err
		}
		if err := s.ChangeSite(ctx, set); err != nil {
			return err
		}
		if err := s.AwaitMoved(ctx); err != nil {
			return err
		}
		return s.awaitFirstNetwork(ctx)
	})
	s.Step("subnets on each other's NICs fail their trial", s.swapSubnets)
	s.Step("the worker's first NIC fails", func(ctx context.Context) error {
		if err := s.Worker.SetCable(false); err != nil {
			return err
		}
		if err := s.staysOnline(ctx); err != nil {
			return err
		}
		if err := s.AwaitFencing(ctx, "worker-0", "unarmed"); err != nil {
			return err
		}
		return s.AwaitAlarms(ctx, func(list []api.Alarm) bool { return e2e.HasAlarm(list, "path-down") })
	})
	s.Step("the worker returns to the first network", func(ctx context.Context) error {
		if err := s.Worker.SetCable(true); err != nil {
			return err
		}
		return s.awaitFirstNetwork(ctx)
	})
	s.Step("the active controller's first NIC fails, and the site's address moves", func(ctx context.Context) error {
		active, err := s.Active(ctx)
		if err != nil {
			return err
		}
		m := s.MachineOf(active)
		since := time.Now()
		if err := m.SetCable(false); err != nil {
			return err
		}
		if err := s.awaitTwoNetworksAddress(ctx); err != nil {
			return err
		}
		s.Figure("from the loss of the first NIC to a response at the site's address", e2e.Since(since))
		if err := s.staysOnline(ctx); err != nil {
			return err
		}
		if err := m.SetCable(true); err != nil {
			return err
		}
		return s.awaitFirstNetwork(ctx)
	})
	s.Step("the first switch fails", func(ctx context.Context) error {
		if err := s.routeOperator(ctx, "add"); err != nil {
			return err
		}
		if err := s.Lab.SetSwitch(lab.Bridge, false); err != nil {
			return err
		}
		return s.staysOnline(ctx)
	})
	s.Step("all return to the first network", func(ctx context.Context) error {
		if err := s.Lab.SetSwitch(lab.Bridge, true); err != nil {
			return err
		}
		if err := s.awaitFirstNetwork(ctx); err != nil {
			return err
		}
		return s.routeOperator(ctx, "del")
	})
	s.Step("the worker leaves, so that only controllers run services", func(ctx context.Context) error {
		if err := s.Worker.PowerOff(); err != nil {
			return err
		}
		return s.Roost(ctx, "host", "forget", "worker-0")
	})
	s.nemesisSteps()
}

// staysOnline waits until the site has stored a report of each host from after the offline timeout. No host may be
// offline meanwhile, and all voters must then respond.
func (s *site) staysOnline(ctx context.Context) error {
	after := time.Now().Add(30 * time.Second)
	var offline error
	err := s.Eventually(ctx, func() error {
		var hosts []api.Host
		err := s.Query(ctx, &hosts, "host", "list")
		for _, h := range hosts {
			if h.Availability == api.Offline {
				offline = fmt.Errorf("%s is offline: %s", h.Name, h.Reason)
				return nil
			}
			if h.LastSeen.Before(after) {
				err = fmt.Errorf("%s was last seen at %s", h.Name, h.LastSeen)
			}
		}
		return err
	})
	if err := errors.Join(offline, err); err != nil {
		return err
	}
	if err := s.Roost(ctx, "release", "use", s.Digest("1")); err != nil {
		return err
	}
	return s.AwaitVoters(ctx, 3)
}

// awaitFirstNetwork waits until all hosts have their peers and reroute none, and the site's address responds.
func (s *site) awaitFirstNetwork(ctx context.Context) error {
	const script = "test -s /var/lib/roost/reroute.json && ! ip route show table all | grep 'table 7443' >&2"
	for _, m := range append([]*lab.Machine{s.Controller, s.Worker}, s.Fleet...) {
		if err := s.Eventually(ctx, func() error { _, err := s.Exec(ctx, m, script); return err }); err != nil {
			return err
		}
	}
	if err := s.awaitTwoNetworksAddress(ctx); err != nil {
		return err
	}
	return s.AwaitVoters(ctx, 3)
}

func (s *site) awaitTwoNetworksAddress(ctx context.Context) error {
	return s.Eventually(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		conn, err := s.Dial(ctx, "tcp", twoNetworksAddress+":7443")
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// routeOperator adds or deletes the operator's routes to the controllers through the second network.
func (s *site) routeOperator(ctx context.Context, verb string) error {
	for n := range 3 {
		var c spec.Config
		if err := s.Query(ctx, &c, "host", "config", fmt.Sprint("controller-", n)); err != nil {
			return err
		}
		if err := e2e.Tool(ctx, "ip", "-n", s.Lab.Namespace(), "route", verb, c.SubnetAddresses["first"],
			"via", c.SubnetAddresses["second"]); err != nil {
			return err
		}
	}
	return nil
}

func (s *site) swapSubnets(ctx context.Context) error {
	swap := func(c *spec.Config) {
		first := c.Network.Subnets["first"]
		second := c.Network.Subnets["second"]
		first.Link, second.Link = second.Link, first.Link
		c.Network.Subnets["first"] = first
		c.Network.Subnets["second"] = second
	}
	if err := s.ChangeHost(ctx, "worker-0", swap); err != nil {
		return err
	}
	if err := s.awaitRollback(ctx, "worker-0"); err != nil {
		return err
	}
	if err := s.ChangeHost(ctx, "worker-0", swap); err != nil {
		return err
	}
	if err := s.awaitLinks(ctx, "worker-0"); err != nil {
		return err
	}
	return s.awaitFirstNetwork(ctx)
}
