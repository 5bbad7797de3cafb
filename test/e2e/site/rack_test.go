package site

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// TestRack installs two VMs with two bonds and four VLANs behind Open vSwitch. Two containers on access ports are the
// further controllers, so that a failover is possible.
func TestRack(t *testing.T) {
	s := start(t, "rack")
	s.BuildEdge()
	s.Step("make the switch, the lab and the site file", s.makeRack)
	s.Step("install the first controller from the site file", s.InstallController)
	s.Step("allow logins, and choose a module, sysctls and a kernel add-on", func(ctx context.Context) error {
		if err := s.AllowLogin(ctx); err != nil {
			return err
		}
		return s.ChangeSite(ctx, func(c *spec.SiteConfig) {
			c.KernelAddons = []string{"nosmt"}
			c.Modules = []spec.Module{{Name: "nbd", Options: []string{"nbds_max=1"}}}
			c.Sysctl = map[string]string{"vm.max_map_count": "262145"}
		})
	})
	s.Step("the controller applies the module and the sysctl without a restart", func(ctx context.Context) error {
		return s.Eventually(ctx, func() error { // one login, because each takes an emulated CPU many seconds
			return s.onHost(ctx, "10.77.10.2", "until test -e /sys/module/nbd; do sleep 2; done; "+checkKernelSettings)
		})
	})
	s.AddWorker()
	s.Step("the worker has them in its first boot", func(ctx context.Context) error {
		return s.onWorker(ctx, "grep -w nosmt /proc/cmdline; "+checkKernelSettings)
	})
	s.Step("networkctl, the switch and the site agree on the links", s.checkRack)
	s.Step("two controllers on access ports join with networks of their own", s.joinOnAccessPorts)
	s.Step("each member of the bonds fails in turn: an alarm, and no heartbeat is lost", s.failMembers)
	s.Step("a bridge on a wrong VLAN cuts the worker off: it rolls back entirely", s.cutOffByVLAN)
}

const checkKernelSettings = "grep -x 262145 /proc/sys/vm/max_map_count; grep -x 1 /sys/module/nbd/parameters/nbds_max"

func (s *site) makeRack(ctx context.Context) error {
	if err := s.makeSwitchedLab(ctx); err != nil {
		return err
	}
	for _, m := range []e2e.Machine{
		e2e.VM(lab.Spec{Name: "m1", ExtraNICs: 3}), e2e.VM(lab.Spec{Name: "m2", ExtraNICs: 3}),
		e2e.Container("c3", "1"), e2e.Container("c4", "1"),
	} {
		added, err := s.addToSwitch(ctx, m)
		if err != nil {
			return err
		}
		s.Fleet = append(s.Fleet, added)
	}
	s.Controller = s.Fleet[0]
	s.Worker = s.Fleet[1]
	s.Fleet = s.Fleet[2:]
	file, err := filepath.Abs("../../../appliance/manager/config/testdata/networks/10-rack.yaml")
	if err != nil {
		return err
	}
	return s.Roost(ctx, "site", "init", s.Path("site"), "--name", e2e.SiteName,
		"--address", "10.77.10.2/24", "--mac", s.Controller.MAC(), "--network", file)
}

// awaitLinks waits until a host has confirmed its configuration, and has exactly the links of that.
func (s *site) awaitLinks(ctx context.Context, host string) error {
	_, err := s.AwaitHost(ctx, host, func(h *api.Host) error {
		var c spec.Config
		var links []api.LinkStatus
		err := s.Query(ctx, &c, "host", "config", host)
		if err != nil {
			return err
		}
		if err := s.Query(ctx, &links, "host", "links", host); err != nil {
			return err
		}
		if h.Config != c.Revision || h.NetworkTrial || len(links) == 0 {
			return fmt.Errorf("its network is not confirmed: %s", h.Reason)
		}
		for _, l := range links {
			if len(l.Differences) > 0 || l.Desired == nil && l.Actual.Kind != spec.KindEthernet {
				return fmt.Errorf("%s is %s; want %s", l.Name, l.Actual, l.Desired)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return s.Roost(ctx, "host", "links", host, "-o", "wide")
}

// onWorker runs a script on the worker as the user admin.
func (s *site) onWorker(ctx context.Context, script string) error {
	return s.onHost(ctx, "10.77.10.3", script)
}

func (s *site) onHost(ctx context.Context, address, script string) error {
	host, err := s.logInAt(ctx, "admin", address)
	if err != nil {
		return err
	}
	defer host.Close()
	return host.run(ctx, script)
}

func (s *site) checkRack(ctx context.Context) error {
	if err := s.awaitLinks(ctx, "controller-0"); err != nil {
		return err
	}
	if err := s.awaitLinks(ctx, "worker-0"); err != nil {
		return err
	}
	var links []api.LinkStatus
	err := s.Query(ctx, &links, "host", "links", "worker-0")
	if err == nil && !slices.ContainsFunc(links, func(l api.LinkStatus) bool {
		return l.Name == "enp0s6" && strings.HasSuffix(l.Actual.Neighbor, " tap-m2-2") && l.Actual.Speed == 1000
	}) {
		err = errors.New("enp0s6 has no speed or no LLDP neighbor")
	}
	if err != nil {
		return err
	}
	if err := s.onSwitch(ctx,
		`ovs-appctl lacp/show | tee lacp; test $(grep -c 'current attached' lacp) = 4`); err != nil {
		return err
	}
	return s.onWorker(ctx, `links=$(networkctl); echo "$links"
test $(echo "$links" | grep -c 'ether *enslaved *configured') = 4
test $(echo "$links" | grep -c 'vlan *routable *configured') = 4
networkctl status -n 0 bond0 | grep 'Mode: 802.3ad'
grep layer3+4 /sys/class/net/bond0/bonding/xmit_hash_policy
ip route get 192.0.2.1 | grep 'via 10.77.10.1 dev bond0.10'
ip route get 198.51.100.1 | grep 'via 10.77.20.1 dev bond0.20'
for peer in 10.77.20.2 10.77.30.2 fd00:40::2; do timeout 20 head -1 </dev/tcp/$peer/22 | grep SSH; done`)
}

// approveWith approves a discovered machine with a network of its own.
func (s *site) approveWith(ctx context.Context, name, network string, flags ...string) error {
	m := s.MachineOf(name)
	file := s.Path("network.yaml")
	if err := m.PowerOn(ctx); err != nil {
		return err
	}
	if err := os.WriteFile(file, []byte(network), 0o600); err != nil {
		return err
	}
	if _, err := s.AwaitHost(ctx, m.MAC(), e2e.Discovered); err != nil {
		return err
	}
	return s.Roost(ctx, append([]string{"host", "approve", m.MAC(), "--as", name, "--network", file}, flags...)...)
}

func (s *site) joinOnAccessPorts(ctx context.Context) error {
	const network = "network: {ethernets: {eth0: {}, eth1: {}}, subnets: {boot: {link: eth0}, mgmt: {link: eth1}}}"
	for _, name := range []string{"controller-1", "controller-2"} {
		if err := s.approveWith(ctx, name, network, "--personality", "controller",
			"--root-key", s.Path("site", "root.key")); err != nil {
			return err
		}
		if _, err := s.AwaitHost(ctx, name, e2e.Serving); err != nil {
			return err
		}
	}
	if err := s.AwaitVoters(ctx, 3); err != nil {
		return err
	}
	if err := s.awaitLinks(ctx, "controller-2"); err != nil {
		return err
	}
	status, err := s.SiteStatus(ctx)
	if err == nil && slices.ContainsFunc(status.Store.Members, func(m api.Member) bool {
		return !strings.HasPrefix(m.Peer, "https://10.77.10.")
	}) {
		err = fmt.Errorf("a member is outside the management subnet: %+v", status.Store.Members)
	}
	return err
}

// countLogs returns how often the daemons of all hosts have logged a lost heartbeat, and a failover.
func (s *site) countLogs(ctx context.Context) (lost, failovers int, err error) {
	for _, host := range []string{"controller-0", "controller-1", "controller-2", "worker-0"} {
		var log strings.Builder
		cmd := s.Command(ctx, "host", "logs", host, "--component", "roost", "--lines", "10000")
		cmd.Stdout = &log
		if err == nil {
			err = s.Run(cmd)
		}
		lost += strings.Count(log.String(), "cannot report to the controller")
		failovers += strings.Count(log.String(), "this controller is the active one")
	}
	if err == nil && failovers == 0 {
		err = errors.New("the logs do not show the first controller's start")
	}
	return lost, failovers, err
}

func (s *site) failMembers(ctx context.Context) error {
	if active, err := s.Active(ctx); err != nil || active != "controller-0" {
		return fmt.Errorf("%s is active, which has no bond: %v", active, err)
	}
	syscall.Sync() // all hosts share one disk, and the installations would stall the leader's log
	lost, failovers, err := s.countLogs(ctx)
	for n := 0; n < 2 && err == nil; n++ {
		set := func(up bool) error {
			if err := s.setPort(ctx, s.Controller, n, up); err != nil {
				return err
			}
			if err := s.setPort(ctx, s.Worker, n, up); err != nil {
				return err
			}
			return s.setPort(ctx, s.Worker, n+2, up)
		}
		degraded := func(list []api.Alarm) bool {
			return slices.ContainsFunc(list, func(a api.Alarm) bool {
				return a.Kind == "bond-degraded" && strings.Contains(a.Text, fmt.Sprintf("enp0s%d: no carrier", 3+2*n))
			})
		}
		err = set(false)
		if err == nil {
			err = s.AwaitAlarms(ctx, degraded)
		}
		if err == nil {
			err = s.onWorker(ctx, "timeout 20 head -1 </dev/tcp/10.77.30.2/22 | grep SSH")
		}
		if err == nil {
			err = set(true)
		}
		if err == nil {
			err = s.awaitLinks(ctx, "controller-0")
		}
		if err == nil {
			err = s.awaitLinks(ctx, "worker-0")
		}
	}
	if err != nil {
		return err
	}
	lostNow, failoversNow, err := s.countLogs(ctx)
	s.Figure("a bond member fails: heartbeats lost, failovers", fmt.Sprint(lostNow-lost, ", ", failoversNow-failovers))
	if err == nil && (lostNow != lost || failoversNow != failovers) {
		err = errors.New("the failure of a member interrupted the site")
	}
	return err
}

// awaitRollback waits until a host reports that it has rolled its network back.
func (s *site) awaitRollback(ctx context.Context, host string) error {
	_, err := s.AwaitHost(ctx, host, func(h *api.Host) error {
		if !strings.Contains(h.ConfigError, "was rolled back") {
			return fmt.Errorf("it is %s: %q", h.Availability, h.Reason)
		}
		return nil
	})
	return err
}

func (s *site) cutOffByVLAN(ctx context.Context) error {
	if err := s.ChangeHost(ctx, "worker-0", func(c *spec.Config) {
		bond := c.Network.Bonds["bond0"]
		bond.Parameters.HashPolicy = "layer2"
		c.Network.Bonds["bond0"] = bond
		c.Network.Subnets["mgmt"] = spec.Subnet{Link: "br0"}
		c.Network.VLANs = map[string]spec.VLAN{"wrong": {ID: 99, Link: "bond0"}}
		c.Network.Bridges = map[string]spec.Bridge{"br0": {Interfaces: []string{"wrong"}}}
	}); err != nil {
		return err
	}
	start := time.Now()
	for _, offline := range []bool{true, false} {
		if _, err := s.AwaitHost(ctx, "worker-0", func(h *api.Host) error {
			if (h.Availability == api.Offline) != offline {
				return fmt.Errorf("it is %s", h.Availability)
			}
			return nil
		}); err != nil {
			return err
		}
	}
	s.Figure("from a change that cuts a host off to its next heartbeat", e2e.Since(start))
	if err := s.awaitRollback(ctx, "worker-0"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "config", "worker-0", "--follow", "network"); err != nil {
		return err
	}
	return s.checkRack(ctx)
}
