package e2e

import (
	"context"
	"fmt"
	"time"
)

// RotationPhases returns the phases of a key rotation, which also name the releases of [Site.BuildRotation].
func RotationPhases() []string { return []string{"introduce", "switch", "retire"} }

// RotationKeys returns the key set as it was in a phase of [Site.BuildRotation].
func (s *Site) RotationKeys(phase string) string { return s.Path("keys-" + phase) }

// BuildRotation rotates some of the keys release, db and policy in a copy of the fixture's set. It builds a recipe in
// each phase, with the versions 11.0.0 to 13.0.0. Another build must come first, because it creates the set.
func (s *Site) BuildRotation(recipe string, uses ...string) {
	s.T.Helper()
	from := s.Fixture.Keys
	verb := append([]string{"keys", "rotate", "start"}, uses...)
	for i, phase := range RotationPhases() {
		set := s.RotationKeys(phase)
		s.Step("build the release of the phase "+phase, func(ctx context.Context) error {
			s.AllowIdle(25 * time.Minute)
			if err := Tool(ctx, "cp", "--archive", from, set); err != nil {
				return err
			}
			if _, err := s.Fixture.roost(ctx, s.Output(), append(verb, "--keys", set)...); err != nil {
				return err
			}
			return s.buildVersion(ctx, phase, recipe, fmt.Sprintf("%d.0.0", 11+i), set)
		})
		from = set
		verb = []string{"keys", "rotate", "next", "--force", "--yes"}
	}
}

// AwaitRotation waits until roost keys rotate status shows that the hosts are ready to leave a phase.
func (s *Site) AwaitRotation(ctx context.Context, phase string) error {
	return s.Eventually(ctx, func() error {
		var hosts []struct{ Host, Blocker string }
		err := s.Query(ctx, &hosts, "keys", "rotate", "status", "--keys", s.RotationKeys(phase))
		for _, h := range hosts {
			if h.Blocker != "" {
				return fmt.Errorf("%s: %s", h.Host, h.Blocker)
			}
		}
		return err
	})
}
