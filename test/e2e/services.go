package e2e

import (
	"context"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// ConfigureService adds a service group to the site configuration, or changes it.
func (s *Site) ConfigureService(ctx context.Context, name string, service spec.Service) error {
	return s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		if c.Services == nil {
			c.Services = map[string]spec.Service{}
		}
		c.Services[name] = service
	})
}

// AwaitGroup waits until a service group is as wanted.
func (s *Site) AwaitGroup(
	ctx context.Context, name string, want func(*api.ServiceGroup) bool,
) (g *api.ServiceGroup, err error) {
	err = s.Eventually(ctx, func() error {
		g = &api.ServiceGroup{}
		if err := s.Query(ctx, g, "service", "show", name); err != nil || want(g) {
			return err
		}
		return fmt.Errorf("%s is %s on %v: %s; standby %v, ineligible %v, failures %v",
			name, g.State, g.ActiveHosts(), g.Reason, g.Standby, g.Ineligible, g.Failures)
	})
	return g, err
}

// AwaitInstance waits until the first instance of a group is active on a host other than these, and returns that host.
func (s *Site) AwaitInstance(ctx context.Context, name string, except ...string) (host string, err error) {
	g, err := s.AwaitGroup(ctx, name, func(g *api.ServiceGroup) bool {
		return len(g.Instances) > 0 && g.Instances[0].State == api.InstanceActive &&
			!slices.Contains(except, g.Instances[0].HostName)
	})
	if err != nil {
		return "", err
	}
	return g.Instances[0].HostName, nil
}

// AwaitStandby waits until all instances of a group are active, and it has all its standby hosts.
func (s *Site) AwaitStandby(ctx context.Context, name string) (*api.ServiceGroup, error) {
	return s.AwaitGroup(ctx, name, func(g *api.ServiceGroup) bool {
		return g.State == api.Up && len(g.Standby) == g.Spec.Standby
	})
}
