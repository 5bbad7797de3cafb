package site

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// TestSubnets takes a running site from plain interfaces to a bridge with subnets.
func TestSubnets(t *testing.T) {
	s := start(t, "subnets")
	s.BuildEdge()
	s.MakeSite(e2e.Containers("1"))
	s.InstallPair()
	s.Step("the site adopts subnets on a bridge; its address and its boot server follow", s.adoptSubnets)
	s.Step("a machine is approved with a network that does not work", func(ctx context.Context) error {
		const network = "network: {ethernets: {eth0: {}}, bridges: {br0: {}},\n" +
			"  subnets: {main: {link: br0}, second: {link: eth0}}}"
		return s.approveWith(ctx, "witness-0", network, "--personality", "worker")
	})
	s.Step("a mistake in the site's network cuts only one host off", s.breakSubnets)
	s.Step("the new machine has fallen back to DHCP, and is corrected", func(ctx context.Context) error {
		if err := s.awaitRollback(ctx, "witness-0"); err != nil {
			return err
		}
		if err := s.Roost(ctx, "host", "config", "witness-0", "--follow", "network"); err != nil {
			return err
		}
		return s.awaitLinks(ctx, "witness-0")
	})
	s.Step("a host does not keep the address of a quiet machine", s.takeUsedAddress)
	s.Step("a host applies a bridge's MAC address, an offload and netplan's default for STP", s.tuneLinks)
}

// takeUsedAddress gives the worker an address that the lab has, and that no configuration names.
func (s *site) takeUsedAddress(ctx context.Context) error {
	const used = "10.77.0.77"
	add := exec.CommandContext(ctx, "ip", "address", "replace", used+"/24", "dev", lab.Bridge)
	if err := s.Lab.Start(add); err != nil {
		return err
	}
	if err := add.Wait(); err != nil {
		return err
	}
	var own string
	if err := s.ChangeHost(ctx, "worker-0", func(c *spec.Config) {
		own = c.SubnetAddresses["main"]
		c.SubnetAddresses["main"] = used
	}); err != nil {
		return err
	}
	conflict := regexp.MustCompile(`MAC address [0-9a-f:]{17} already has the address ` + used)
	if _, err := s.AwaitHost(ctx, "worker-0", func(h *api.Host) error {
		if !conflict.MatchString(h.ConfigError) {
			return fmt.Errorf("it is %s: %q", h.Availability, h.Reason)
		}
		return nil
	}); err != nil {
		return err
	}
	if err := s.ChangeHost(ctx, "worker-0", func(c *spec.Config) { c.SubnetAddresses["main"] = own }); err != nil {
		return err
	}
	return s.awaitLinks(ctx, "worker-0")
}

func (s *site) tuneLinks(ctx context.Context) error {
	const mac = "52:54:00:77:00:01"
	if err := s.ChangeHost(ctx, "worker-0", func(c *spec.Config) {
		bridge := c.Network.Bridges["br0"]
		bridge.MAC = mac
		bridge.Parameters.ForwardDelay = 2
		c.Network.Bridges["br0"] = bridge
		c.Network.Ethernets["eth0"] = spec.Ethernet{NICSettings: spec.NICSettings{GSO: new(false)}}
	}); err != nil {
		return err
	}
	if err := s.awaitLinks(ctx, "worker-0"); err != nil {
		return err
	}
	if err := s.Script(ctx, s.Worker, "ip -d link show br0 | grep -A1 "+mac+" | grep 'stp_state 1'"); err != nil {
		return err
	}
	return s.Script(ctx, s.Worker, "ethtool -k eth0 | grep 'generic-segmentation-offload: off'")
}

func (s *site) adoptSubnets(ctx context.Context) error {
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) { c.Addresses = []string{"10.77.0.100/24"} }); err != nil {
		return err
	}
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		c.Network = &spec.Network{
			Ethernets: map[string]spec.Ethernet{"eth0": {}},
			Bridges:   map[string]spec.Bridge{"br0": {Interfaces: []string{"eth0"}}},
			Subnets: map[string]spec.Subnet{
				"main": {
					Roles: []string{"management", "provisioning"}, Link: "br0", CIDR: lab.Subnet, Gateway: lab.Gateway,
					Pool: "10.77.0.10-10.77.0.99", Range: "10.77.0.128-10.77.0.254",
				},
				"second": {Link: "br0", CIDR: "fd00:78::/64", Pool: "fd00:78::10-fd00:78::99"},
			},
		}
	}); err != nil {
		return err
	}
	if err := s.awaitLinks(ctx, "worker-0"); err != nil {
		return err
	}
	if err := s.awaitLinks(ctx, "controller-0"); err != nil {
		return err
	}
	if err := s.Script(ctx, s.Controller, "ip address show br0 | grep 10.77.0.100"); err != nil {
		return err
	}
	return s.Script(ctx, s.Worker, "ping -c 1 fd00:78::10")
}

// breakSubnets moves the NIC and the second subnet out of the bridge. That is valid, but disconnects the first subnet.
func (s *site) breakSubnets(ctx context.Context) error {
	connect := func(link string, ports ...string) error {
		return s.ChangeSite(ctx, func(c *spec.SiteConfig) {
			second := c.Network.Subnets["second"]
			second.Link = link
			c.Network.Subnets["second"] = second
			c.Network.Bridges["br0"] = spec.Bridge{Interfaces: ports}
		})
	}
	if err := connect("eth0"); err != nil {
		return err
	}
	if err := s.awaitRollback(ctx, "worker-0"); err != nil {
		return err
	}
	_, err := s.AwaitHost(ctx, "controller-0", func(h *api.Host) error {
		if !strings.Contains(h.Reason, "waits for host") {
			return fmt.Errorf("its reason is %q", h.Reason)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := connect("br0", "eth0"); err != nil {
		return err
	}
	if err := s.awaitLinks(ctx, "worker-0"); err != nil {
		return err
	}
	return s.awaitLinks(ctx, "controller-0")
}
