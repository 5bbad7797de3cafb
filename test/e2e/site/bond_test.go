package site

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/images"
	"roost/test/e2e"
)

// oldBond omits lacp-rate, which is fast in release 0.3 and slow in netplan.
const oldBond = `network:
  ethernets:
    front0: {match: {path: "0000:00:03.0"}}
    front1: {match: {path: "0000:00:05.0"}}
  bonds:
    bond0: {interfaces: [front0, front1], parameters: {mode: 802.3ad}}
  subnets:
    lan:
      roles: [provisioning, management]
      link: bond0
      cidr: 10.77.0.0/24
      pool: 10.77.0.2-10.77.0.9
      range: 10.77.0.128-10.77.0.254
`

// TestOldBond takes a site that release 0.3 has created through 0.4 to these sources, and back to 0.4. Its host is a
// VM, because a container can have neither a bond nor a boot loader.
func TestOldBond(t *testing.T) {
	s := start(t, "upgrade/bond")
	s.Virtual = true
	s.WithReleased(e2e.OlderRelease, func() { s.BuildEdge() })
	s.WithReleased(e2e.PreviousRelease, func() { s.Build("0.4", "edge-2") })
	s.Build("2", "edge-next")
	s.WithReleased(e2e.OlderRelease, func() {
		s.Step("make the switch, the lab and the site file", s.makeBondedSite)
		s.Step("install the controller with release 0.3", s.InstallController)
	})
	s.Step("the command of these sources refuses to skip 0.4", s.refuseSkip)
	s.WithReleased(e2e.OlderRelease, func() { s.Step("that of 0.3 tries, and the host rolls back", s.failSkip) })
	s.Step("update to 0.4", func(ctx context.Context) error {
		return s.Roost(ctx, "update", "start", s.Depot("0.4"), "--release", s.Digest("0.4"), "--wait")
	})
	s.Step("it has no firewall", s.AwaitFirewall(spec.FirewallOff))
	var bond string
	s.Step("record the bond", func(ctx context.Context) (err error) {
		bond, err = s.describeBond(ctx)
		return err
	})
	s.Step("update to these sources", s.UpdateAll("2", "controller-0"))
	s.Step("the firewall audits", s.AwaitFirewall(spec.FirewallAudit)) // so the site has migrated its defaults
	s.Step("the rate of LACP is an ordinary setting", func(ctx context.Context) error {
		var c spec.SiteConfig
		if err := s.Query(ctx, &c, "site", "config"); err != nil {
			return err
		}
		if rate := c.Network.Bonds["bond0"].Parameters.LACPRate; rate != "fast" {
			return fmt.Errorf("lacp-rate is %q", rate)
		}
		return s.Roost(ctx, "site", "config", "history")
	})
	s.Step("the bond is the same", s.expectBond(bond))
	s.Step("roll back to 0.4", func(ctx context.Context) error {
		if err := s.Roost(ctx, "host", "rollback", "controller-0"); err != nil {
			return err
		}
		_, err := s.AwaitHost(ctx, "controller-0", s.Runs("0.4"))
		return err
	})
	s.WithReleased(e2e.PreviousRelease, func() {
		s.Step("the firewall still audits", s.AwaitFirewall(spec.FirewallAudit))
		s.Step("the bond is still the same", s.expectBond(bond))
	})
}

func (s *site) makeBondedSite(ctx context.Context) (err error) {
	if err := s.makeSwitchedLab(ctx); err != nil {
		return err
	}
	s.Controller, err = s.addToSwitch(ctx, e2e.VM(lab.Spec{Name: "m1", ExtraNICs: 3}))
	if err != nil {
		return err
	}
	if err := os.WriteFile(s.Path("bond.yaml"), []byte(oldBond), 0o600); err != nil {
		return err
	}
	return s.InitSite(ctx, "--network", s.Path("bond.yaml"), "--ssh-key", s.AuthorizedKey())
}

// describeBond returns the first controller's files for systemd-networkd, and the state of its bond in the kernel.
func (s *site) describeBond(ctx context.Context) (string, error) {
	client, err := s.SSH(ctx, "admin", lab.Controller)
	if err != nil {
		return "", err
	}
	defer client.Close()
	session, err := client.NewSession()
	if err != nil {
		return "", err
	}
	out, err := session.Output(`grep -H . /etc/systemd/network/20-roost-*.net* /sys/class/net/bond0/bonding/mode &&
		grep fast /sys/class/net/bond0/bonding/lacp_rate && grep -c 'Link Failure Count: 0' /proc/net/bonding/bond0`)
	return string(out), err
}

func (s *site) expectBond(want string) func(context.Context) error {
	return func(ctx context.Context) error {
		have, err := s.describeBond(ctx)
		if err == nil && have != want {
			err = fmt.Errorf("the bond is\n%s\nand was\n%s", have, want)
		}
		return err
	}
}

// refuseSkip checks that the refusal comes before the release is copied.
func (s *site) refuseSkip(ctx context.Context) error {
	if err := s.Refused(ctx, []string{images.ErrSkippedRelease.Error()},
		"update", "start", s.Depot("2"), "--release", s.Digest("2")); err != nil {
		return err
	}
	var releases []api.Release
	if err := s.Query(ctx, &releases, "release", "list"); err != nil || len(releases) != 1 {
		return fmt.Errorf("the site has the releases %v: %w", releases, err)
	}
	return nil
}

// failSkip starts the update with a command that does not check it, and clears its failure afterwards.
func (s *site) failSkip(ctx context.Context) error {
	if err := s.Publish(ctx, "2"); err != nil {
		return err
	}
	if s.Roost(ctx, "update", "start", s.Digest("2"), "--wait") == nil {
		return errors.New("the host has committed the release")
	}
	h, err := s.AwaitHost(ctx, "controller-0", s.Runs("1"))
	if err != nil {
		return err
	}
	failures := h.Software.Failures
	if len(failures) != 1 || !strings.Contains(failures[0].Reason, images.ErrSkippedRelease.Error()) {
		return fmt.Errorf("the host reports the failures %+v", failures)
	}
	if err := s.Roost(ctx, "update", "abort"); err != nil {
		return err
	}
	return s.Roost(ctx, "host", "clear", "controller-0")
}
