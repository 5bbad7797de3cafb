package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/lab"
)

// CheckGuestIsolation uses a guest of [Site.Guest] at an address on the LAN of the first controller, which runs Ceph.
// Afterwards the guest has the controller's address too.
func (s *Site) CheckGuestIsolation(ctx context.Context, address string) error {
	ask := func(path string) (string, error) {
		return s.Client(ctx, "curl -sSf --max-time 120 --retry 5 --retry-connrefused 'http://"+address+path+"'")
	}
	for _, c := range []struct{ port, timeout, want string }{
		{"22", "60s", "open"}, {"3300", "3s", "i/o timeout"}, {"9283", "3s", "i/o timeout"},
	} {
		got, err := ask("/dial?to=" + lab.Controller + ":" + c.port + "&timeout=" + c.timeout)
		if err != nil || !strings.Contains(got, c.want) {
			return fmt.Errorf("the guest connects to port %s: got %q, want %q: %w", c.port, got, c.want, err)
		}
	}
	if _, err := s.Client(ctx, "timeout 60 bash -c '</dev/tcp/"+lab.Controller+"/3300'"); err != nil {
		return fmt.Errorf("a machine on the LAN does not reach Ceph either: %w", err)
	}
	if _, err := ask("/claim?address=" + lab.Controller); err != nil {
		return err
	}
	return s.Eventually(ctx, func() error { return s.checkClaimDropped(ctx) })
}

// checkClaimDropped makes the lab ask for the controller's address, to which the guest responds too.
func (s *Site) checkClaimDropped(ctx context.Context) error {
	if _, err := s.Client(ctx, "ip neighbor flush to "+lab.Controller); err != nil {
		return err
	}
	var status api.FirewallStatus
	if err := s.Query(ctx, &status, "host", "firewall", "controller-0"); err != nil {
		return err
	}
	dropped := func(r api.FirewallEntry) bool { return r.Match == "forged addresses" && r.Packets > 0 }
	if !slices.ContainsFunc(status.Rules, dropped) {
		return fmt.Errorf("the controller has dropped no frame with its address: %+v", status.Rules)
	}
	return nil
}
