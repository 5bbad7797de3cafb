package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
)

// JoinController installs a blank machine as a later controller.
func (s *Site) JoinController(ctx context.Context, name string) error {
	m := s.MachineOf(name)
	if err := m.PowerOn(ctx); err != nil {
		return err
	}
	h, err := s.AwaitHost(ctx, m.MAC(), Discovered)
	if err != nil {
		return err
	}
	if m.Kind != lab.Container && (h.Origin != "network" || h.SecureBoot != "enabled") {
		return fmt.Errorf("%s booted from %s with Secure Boot %s", m.Name, h.Origin, h.SecureBoot)
	}
	if err := s.Roost(ctx, "host", "approve", h.Name, "--personality", "controller", "--as", name,
		"--root-key", s.Path("site", "root.key")); err != nil {
		return err
	}
	_, err = s.AwaitHost(ctx, name, Serving)
	return err
}

// GrowToThree adds two more controllers.
func (s *Site) GrowToThree(ctx context.Context) error {
	for _, name := range []string{"controller-1", "controller-2"} {
		if err := s.JoinController(ctx, name); err != nil {
			return err
		}
	}
	return s.AwaitVoters(ctx, 3)
}

// SiteStatus returns what roost site status prints.
func (s *Site) SiteStatus(ctx context.Context) (*api.SiteStatus, error) {
	status := &api.SiteStatus{}
	return status, s.Query(ctx, status, "site", "status")
}

// Active returns the name of the active controller.
func (s *Site) Active(ctx context.Context) (string, error) {
	status, err := s.SiteStatus(ctx)
	if err != nil {
		return "", err
	}
	for _, m := range status.Store.Members {
		if m.Host == status.Store.Active {
			return m.Name, nil
		}
	}
	return "", fmt.Errorf("no controller is active: %+v", status.Store)
}

// LoseActive powers the active controller off, and checks that another takes changes. It returns the names of both.
func (s *Site) LoseActive(ctx context.Context) (lost, next string, err error) {
	lost, err = s.Active(ctx)
	if err != nil {
		return "", "", err
	}
	if err := s.MachineOf(lost).PowerOff(); err != nil {
		return "", "", err
	}
	start := time.Now()
	change := func() error { return s.Roost(ctx, "release", "use", s.Digest("1")) }
	if err = change(); err != nil && s.Virtual { // roost waits 10 s, and an emulated takeover may take longer
		err = s.Poll(ctx, 2*time.Second, change)
	}
	if err != nil {
		return "", "", err
	}
	s.Figure("from the loss of "+lost+" to a change of the site", Since(start))
	next, err = s.Active(ctx)
	if err != nil || next == lost || next == "witness-0" {
		return "", "", fmt.Errorf("%q is active after the loss of %s: %w", next, lost, err)
	}
	return lost, next, s.AwaitAlarms(ctx, func(list []api.Alarm) bool { return HasAlarm(list, "quorum-at-risk") })
}

// FailOver is [Site.LoseActive], after which the lost controller comes back.
func (s *Site) FailOver(ctx context.Context) error {
	lost, _, err := s.LoseActive(ctx)
	if err != nil {
		return err
	}
	if err := s.MachineOf(lost).PowerOn(ctx); err != nil {
		return err
	}
	return s.AwaitVoters(ctx, 3)
}

// AwaitVoters waits until so many members vote and answer, and the site can lose any of them. The named hosts must be
// among them.
func (s *Site) AwaitVoters(ctx context.Context, want int, named ...string) error {
	err := s.Eventually(ctx, func() error {
		status, err := s.SiteStatus(ctx)
		if err != nil {
			return err
		}
		voters := 0
		missing := slices.Clone(named)
		for _, m := range status.Store.Members {
			if m.State == api.Voter && m.UnreachableSince.IsZero() {
				voters++
				missing = slices.DeleteFunc(missing, func(name string) bool { return name == m.Name })
			}
		}
		// A component may be on one host only; a release is until the others have fetched it.
		isRelease := func(single string) bool { return strings.HasPrefix(single, "release ") }
		if voters != want || len(status.Store.Members) != want || status.Store.Fragile || len(missing) > 0 ||
			status.Stale || slices.ContainsFunc(status.SinglePoints, isRelease) {
			return fmt.Errorf("%d members vote: %+v, single %q", voters, status.Store, status.SinglePoints)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return s.Roost(ctx, "site", "status")
}
