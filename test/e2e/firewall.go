package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
)

// undeclaredPort is a port that no shipped recipe declares.
const undeclaredPort = "9100"

// ExpectPort checks whether packets reach a port of the controller, with or without a listener. They come from the
// lab's own namespace, which is in the hosts' subnet but is no host.
func (s *Site) ExpectPort(ctx context.Context, port string, open bool) error {
	ctx, cancel := context.WithTimeout(ctx, map[bool]time.Duration{true: time.Minute, false: time.Second}[open])
	defer cancel()
	conn, err := s.Dial(ctx, "tcp", net.JoinHostPort(lab.Controller, port))
	if err == nil {
		conn.Close()
	}
	if open && (err == nil || errors.Is(err, syscall.ECONNREFUSED)) || !open && os.IsTimeout(err) {
		return nil
	}
	return fmt.Errorf("want port %s open: %t; got %v", port, open, err)
}

// AwaitFirewall returns the step that waits until the first controller has committed a mode of its firewall, and then
// checks its effect on an undeclared port.
func (s *Site) AwaitFirewall(mode string) func(context.Context) error {
	return func(ctx context.Context) error {
		s.AllowIdle(shortAudit + IdleLimit)
		if err := s.Eventually(ctx, func() error {
			var status api.FirewallStatus
			if err := s.Query(ctx, &status, "host", "firewall", "controller-0"); err != nil || status.Mode != mode {
				return fmt.Errorf("the mode of the firewall is %q: %w", status.Mode, err)
			}
			return nil
		}); err != nil {
			return err
		}
		if _, err := s.AwaitHost(ctx, "controller-0", func(h *api.Host) error {
			if h.NetworkTrial || h.ConfigError != "" {
				return fmt.Errorf("its configuration is not committed: %q", h.ConfigError)
			}
			return nil
		}); err != nil {
			return err
		}
		return s.ExpectPort(ctx, undeclaredPort, mode != spec.FirewallEnforce)
	}
}

// AuditSteps follow the firewall of a site that had none, from its update until it enforces. See [Site.ShortenAudit].
func (s *Site) AuditSteps() {
	s.T.Helper()
	s.Step("the firewall audits", s.AwaitFirewall(spec.FirewallAudit))
	s.Step("an alarm lists the port that it will deny", func(ctx context.Context) error {
		return s.AwaitAlarms(ctx, func(alarms []api.Alarm) bool {
			return slices.ContainsFunc(alarms, func(a api.Alarm) bool {
				return IsPresent(a) && strings.Contains(a.Text, undeclaredPort) && strings.Contains(a.Text, lab.Gateway)
			})
		})
	})
	s.Step("it enforces after the audit", s.AwaitFirewall(spec.FirewallEnforce))
}
