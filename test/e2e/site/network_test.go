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

// TestCutOff gives a worker an address at which it cannot reach its site: it returns to the one before by itself.
func TestCutOff(t *testing.T) {
	s := start(t, "cut-off")
	s.BuildEdge()
	s.MakeSite(e2e.Containers("1"))
	s.InstallPair()
	s.Step("a new address does not reach the site: the worker goes back to the one before", s.cutOff)
	s.Step("another does", s.readdress)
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
		if !strings.Contains(h.Reason, "cut this host off") {
			return fmt.Errorf("it is %s: %q", h.Availability, h.Reason)
		}
		if h.Availability != api.Available {
			return fmt.Errorf("it is %s", h.Availability)
		}
		return nil
	})
	if err == nil {
		s.Figure("from a wrong address to the one before", e2e.Since(start))
	}
	return err
}

func (s *site) readdress(ctx context.Context) error {
	const address = "10.77.0.50"
	if err := s.address(ctx, address); err != nil {
		return err
	}
	_, err := s.AwaitHost(ctx, "worker-0", func(h *api.Host) error {
		if !slices.Contains(h.Addresses, address) || h.Reason != "" {
			return fmt.Errorf("it has the addresses %v, and says %q", h.Addresses, h.Reason)
		}
		return e2e.Serving(h)
	})
	return err
}
