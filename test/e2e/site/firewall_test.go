package site

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/lab"
)

// checkFirewall connects from the lab's own namespace, which is in the hosts' subnet but is no host.
func (s *site) checkFirewall(ctx context.Context) error {
	status := &api.FirewallStatus{}
	err := s.ExpectPort(ctx, "22", true)
	if err == nil {
		err = s.ExpectPort(ctx, "7444", false)
	}
	if err == nil {
		err = s.ExpectPort(ctx, "9100", false)
	}
	if err == nil {
		err = s.Script(ctx, s.Worker, "timeout 60 bash -c '</dev/tcp/"+lab.Controller+"/9100' 2>&1 | grep refused")
	}
	if err == nil {
		err = s.Query(ctx, status, "host", "firewall", "controller-0")
	}
	if err == nil {
		err = s.Roost(ctx, "host", "firewall", "worker-0")
	}
	if err != nil || !slices.ContainsFunc(status.Denials,
		func(d api.FirewallDenial) bool { return d.Source == lab.Gateway && d.Port == 7444 }) {
		return errors.Join(err, fmt.Errorf("the controller reports the denials %v", status.Denials))
	}
	return s.failFirewallChange(ctx)
}

// failFirewallChange closes SSH while nft fails. No valid rules can cut a host off.
func (s *site) failFirewallChange(ctx context.Context) error {
	const inDaemon = "nsenter -m -t $(systemctl show -P MainPID roostd.service) "
	await := func(rolledBack bool) error {
		_, err := s.AwaitHost(ctx, "controller-0", func(h *api.Host) error {
			if strings.Contains(h.ConfigError, "rolled back: cannot load the firewall") != rolledBack {
				return fmt.Errorf("its configuration has the error %q", h.ConfigError)
			}
			return nil
		})
		return err
	}
	if err := s.Script(ctx, s.Controller, inDaemon+"mount --bind /usr/bin/false /usr/sbin/nft"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "config", "set", "controller-0", "firewall.management=[192.0.2.0/24]"); err != nil {
		return err
	}
	if err := await(true); err != nil {
		return err
	}
	if err := s.Script(ctx, s.Controller, inDaemon+"umount -l /usr/sbin/nft"); err != nil {
		return err
	}
	if err := s.ExpectPort(ctx, "22", true); err != nil {
		return err
	}
	if err := s.ExpectPort(ctx, "7444", false); err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "config", "unset", "controller-0", "firewall.management"); err != nil {
		return err
	}
	return await(false)
}
