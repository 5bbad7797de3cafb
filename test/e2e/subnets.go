package e2e

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/images/sleep"
)

// Subnet returns the subnet 10.N.0.0/24 on the NIC of a container. The lab is its gateway, and a higher N has a higher
// metric.
func Subnet(n int, roles ...string) spec.Subnet {
	return spec.Subnet{
		Roles: roles, Link: "eth0", CIDR: fmt.Sprintf("10.%d.0.0/24", n),
		Pool: fmt.Sprintf("10.%d.0.20-10.%[1]d.0.99", n), Range: fmt.Sprintf("10.%d.0.128-10.%[1]d.0.254", n),
		Gateway: fmt.Sprintf("10.%d.0.1", n), Metric: uint32(n),
	}
}

// SetSubnets replaces the site's subnets, and its address unless that is empty. It does not wait.
func (s *Site) SetSubnets(ctx context.Context, address string, subnets ...spec.Subnet) error {
	network := &spec.Network{Ethernets: map[string]spec.Ethernet{"eth0": {}}, Subnets: map[string]spec.Subnet{}}
	for _, subnet := range subnets {
		network.Subnets[fmt.Sprint("net", subnet.Metric)] = subnet
		if subnet.Link != "eth0" { // on the second switch, where the lab has an address
			network.Ethernets[subnet.Link] = spec.Ethernet{}
			continue
		}
		add := exec.CommandContext(ctx, "ip", "address", "replace", subnet.Gateway+"/24", "dev", lab.Bridge)
		if err := s.Lab.Start(add); err != nil {
			return err
		}
		if err := add.Wait(); err != nil {
			return fmt.Errorf("cannot give the lab the address %s: %w", subnet.Gateway, err)
		}
	}
	return s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		c.Network = network
		if address != "" {
			c.Addresses = []string{address + "/24"}
		}
	})
}

// ApplySubnets returns a step that calls [Site.SetSubnets] and [Site.AwaitMoved].
func (s *Site) ApplySubnets(address string, subnets ...spec.Subnet) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := s.SetSubnets(ctx, address, subnets...); err != nil {
			return err
		}
		return s.AwaitMoved(ctx)
	}
}

// AwaitMoved waits for [Site.CheckMoved], and prints each new reason.
func (s *Site) AwaitMoved(ctx context.Context) error {
	for last := ""; ; {
		err := s.CheckMoved(ctx)
		if err == nil || !sleep.For(ctx, 2*time.Second) {
			return err
		}
		if err.Error() != last {
			last = err.Error()
			fmt.Fprintln(s.Output(), "      waiting:", last)
		}
	}
}

// CheckMoved demands that no operation is in progress, and that all hosts have confirmed their configuration.
func (s *Site) CheckMoved(ctx context.Context) error {
	status, err := s.SiteStatus(ctx)
	if err != nil || status.Stale || len(status.Operations) > 0 {
		return errors.Join(err, fmt.Errorf("in progress: %v", status.Operations))
	}
	var hosts []api.Host
	if err := s.Query(ctx, &hosts, "host", "list"); err != nil {
		return err
	}
	if i := slices.IndexFunc(hosts, func(h api.Host) bool { return h.NetworkTrial }); i >= 0 {
		return fmt.Errorf("%s has a network on trial", hosts[i].Name)
	}
	for _, h := range hosts {
		var c spec.Config
		if err := s.Query(ctx, &c, "host", "config", h.Name); err != nil {
			return err
		}
		if h.Config != c.Revision {
			return fmt.Errorf("%s has an earlier configuration: %s", h.Name, h.Reason)
		}
	}
	return nil
}

// Refusal demands that the error of a change has a text.
func (s *Site) Refusal(err error, want string) error {
	if err == nil || !strings.Contains(err.Error(), want) {
		return errors.Join(fmt.Errorf("the change was not refused with %q", want), err)
	}
	fmt.Fprintf(s.Out, "      refused: %v\n", err)
	return nil
}
