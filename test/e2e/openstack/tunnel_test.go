package openstack

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/test/cloudimage"
	"roost/test/e2e"
)

const throughHub = "--site=hub:" + e2e.SiteName

// tunnelSteps reach the guest of debianSteps and OpenStack from a network that has no route to the site.
func (s *site) tunnelSteps() {
	s.T.Helper()
	s.Step("the site moves behind NAT, and joins a hub", func(ctx context.Context) error {
		if err := s.JoinHubOutside(ctx); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		if conn, err := s.Dial(ctx, "tcp", net.JoinHostPort(lab.Controller, "5000")); err == nil {
			conn.Close()
			return errors.New("the hub's network reaches Keystone without a tunnel")
		}
		return nil
	})
	s.Step("OpenSSH reaches the guest through the hub", s.sshThroughHub)
	s.Step("the openstack client works through the hub", s.openstackThroughHub)
	s.Step("tunnels to a stopped and a missing VM are refused", s.refuseTunnels)
}

func (s *site) sshThroughHub(ctx context.Context) error {
	s.AllowIdle(15 * time.Minute) // the guest is emulated
	proxy := fmt.Sprintf("env XDG_CONFIG_HOME=%s %s site forward vm/%%h:%%p --stdio %s",
		s.Path("config"), s.Fixture.Roost(), throughHub)
	ssh := fmt.Sprintf("ssh -F none -i %s -o IdentitiesOnly=yes -o BatchMode=yes -o UserKnownHostsFile=known_hosts "+
		"-o StrictHostKeyChecking=accept-new -o ProxyCommand='%s' %s@debian",
		s.Path("id_ed25519"), proxy, cloudimage.User)
	out, err := s.Client(ctx, "head -c 4M /dev/urandom >sent; "+ssh+" 'hostname >&2; cat' <sent 2>&1 >received; "+
		"cmp sent received")
	if err != nil || !slices.Contains(strings.Split(out, "\n"), "debian") {
		return errors.Join(err, fmt.Errorf("ssh prints %q, want the guest's name", out))
	}
	var audit []api.Record
	if err := s.Query(ctx, &audit, "audit", "--since", "1h", throughHub); err != nil {
		return err
	}
	if !slices.ContainsFunc(audit, func(r api.Record) bool {
		return r.Action == "open tunnel to VM" && r.Subject == "vm/debian" && r.Source == api.HubSource
	}) {
		return fmt.Errorf("the audit log does not have the tunnel: %+v", audit)
	}
	return nil
}

func (s *site) openstackThroughHub(ctx context.Context) error {
	if err := s.Roost(ctx, "openstack", "credentials", s.Path("access", "remote"), throughHub); err != nil {
		return err
	}
	proxy, err := s.Forward(ctx, "openstack", throughHub)
	if err != nil {
		return err
	}
	defer proxy.Stop()
	lines := strings.Split(strings.TrimSpace(proxy.Output), "\n")
	prepare := ". remote/openrc\n" + lines[len(lines)-1] + "\n"
	hasUser := func() error { return s.StockScript(ctx, prepare+"openstack token issue") }
	if err := s.Eventually(ctx, hasUser); err != nil {
		return err
	}
	return s.StockScript(ctx, prepare+`openstack server list | grep debian
		openstack network list | grep lan
		openstack image list
		openstack volume list`)
}

func (s *site) refuseTunnels(ctx context.Context) error {
	refused := func(target, text string) error {
		return s.Refused(ctx, []string{text}, "site", "forward", target, "--stdio", throughHub)
	}
	if err := s.verbs(ctx, "stop debian "+throughHub); err != nil {
		return err
	}
	return errors.Join(refused("vm/debian:22", "it is stopped"), refused("vm/nobody:22", "there is no such VM"))
}
