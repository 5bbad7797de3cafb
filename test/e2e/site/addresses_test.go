package site

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// TestAddresses moves a site of one host to another subnet, then one of three controllers and a worker, and then a
// single controller to another address.
func TestAddresses(t *testing.T) {
	const management, provisioning = spec.RoleManagement, spec.RoleProvisioning
	s := start(t, "addresses/edge")
	subnet := e2e.Subnet
	s.BuildEdge()
	s.MakeSite(e2e.Containers("1"))
	s.Step("install the first controller", s.InstallController)
	s.Step("the site adopts its subnet, and gets two more",
		s.ApplySubnets("", subnet(77, management, provisioning), subnet(78), subnet(79)))
	s.Step("its only controller moves",
		s.ApplySubnets("10.78.0.10", subnet(77, provisioning), subnet(78, management), subnet(79)))
	s.Step("two controllers join through the provisioning subnet", s.GrowToThree)
	s.AddWorker()
	s.Step("all use the management subnet", s.isAt("10.78."))
	s.Step("no step of a move can be skipped", func(ctx context.Context) error {
		if err := s.Refusal(s.SetSubnets(ctx, "10.80.0.10", subnet(78), subnet(80, management)),
			"first add the subnet"); err != nil {
			return err
		}
		return s.Refusal(s.SetSubnets(ctx, "10.79.0.10", subnet(79, management)), "control plane uses it")
	})
	move := s.ApplySubnets("10.79.0.10", subnet(77), subnet(78), subnet(79, management, provisioning))
	s.Step("the site moves, and returns with the previous revision", func(ctx context.Context) error {
		var before spec.SiteConfig
		if err := s.Query(ctx, &before, "site", "config"); err != nil {
			return err
		}
		if err := move(ctx); err != nil {
			return err
		}
		if err := s.isAt("10.79.")(ctx); err != nil {
			return err
		}
		if err := s.Roost(ctx, "site", "config", "restore", fmt.Sprint(before.Revision)); err != nil {
			return err
		}
		return s.isAt("10.78.")(ctx)
	})
	s.Step("it moves again", move)
	s.Step("all use the new subnet", s.isAt("10.79."))
	s.Step("the former subnets are removed", s.ApplySubnets("", subnet(79, management, provisioning)))
	s.Step("a controller returns from an address that does not work", s.failReaddress)
	s.Step("it takes another", s.readdressController)
	s.Step("after a cold start, hosts and the operator find the site", s.startCold)
}

// isAt returns a step that waits until the URLs of the store's members and of the controllers have a prefix.
func (s *site) isAt(prefix string) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := s.AwaitMoved(ctx); err != nil {
			return err
		}
		if err := s.AwaitVoters(ctx, 3); err != nil {
			return err
		}
		return s.Eventually(ctx, func() error {
			var record api.Site
			status, err := s.SiteStatus(ctx)
			if err != nil {
				return err
			}
			if err := s.Query(ctx, &record, "site", "show"); err != nil {
				return err
			}
			for _, m := range status.Store.Members {
				listed := len(record.Controllers) == 3 && slices.Contains(record.Controllers, m.URL)
				if !listed || !strings.HasPrefix(m.Address(), prefix) {
					return fmt.Errorf("%s is at %s, and the controllers at %v", m.Name, m.Peer, record.Controllers)
				}
			}
			return nil
		})
	}
}

// setFirstAddress makes the first controller a standby, and changes its address.
func (s *site) setFirstAddress(ctx context.Context, address string) error {
	active, err := s.Active(ctx)
	if active == "controller-0" {
		err = s.Roost(ctx, "site", "handover")
	}
	if err != nil {
		return err
	}
	return s.ChangeHost(ctx, "controller-0", func(c *spec.Config) { c.SubnetAddresses["net79"] = address })
}

func (s *site) failReaddress(ctx context.Context) error {
	const address = "10.79.0.66"
	for _, host := range []string{"controller-1", "controller-2", "worker-0"} {
		if err := s.Script(ctx, s.MachineOf(host), "ip route add blackhole "+address); err != nil {
			return err
		}
	}
	if err := s.setFirstAddress(ctx, address); err != nil {
		return err
	}
	if _, err := s.AwaitHost(ctx, "controller-0", func(h *api.Host) error {
		if !strings.Contains(h.ConfigError, "was rolled back") {
			return fmt.Errorf("it is %s: %q", h.Availability, h.Reason)
		}
		return e2e.Serving(h)
	}); err != nil {
		return err
	}
	return s.AwaitVoters(ctx, 3)
}

func (s *site) readdressController(ctx context.Context) error {
	if err := s.setFirstAddress(ctx, "10.79.0.5"); err != nil {
		return err
	}
	return s.isAt("10.79.")(ctx)
}

func (s *site) startCold(ctx context.Context) (err error) {
	hosts := []string{"controller-0", "controller-1", "controller-2", "worker-0"}
	for _, host := range hosts {
		if err == nil {
			err = s.MachineOf(host).PowerOff()
		}
	}
	began := time.Now()
	for _, host := range hosts {
		if err == nil {
			err = s.MachineOf(host).PowerOn(ctx)
		}
	}
	for _, host := range hosts {
		if err == nil {
			err = s.AwaitReport(ctx, host, began)
		}
	}
	if err != nil {
		return err
	}
	if err := s.isAt("10.79.")(ctx); err != nil {
		return err
	}
	return s.Roost(ctx, "alarm", "list")
}
