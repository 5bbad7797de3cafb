package e2e

import (
	"context"
	"fmt"
	"slices"
	"time"

	"roost/appliance/api"
)

// AwaitFencing waits until roost host fence shows one of the given states.
func (s *Site) AwaitFencing(ctx context.Context, host string, states ...string) error {
	return s.Eventually(ctx, func() error {
		var f api.HostFencing
		if err := s.Query(ctx, &f, "host", "fence", host); err != nil || slices.Contains(states, f.State()) {
			return err
		}
		return fmt.Errorf("%s is %s: %s", host, f.State(), f.Reason())
	})
}

// AwaitReturn waits for the end of a host's fence, and unlocks the host if it has had too many.
func (s *Site) AwaitReturn(ctx context.Context, host string) error {
	since := time.Now()
	if err := s.AwaitFencing(ctx, host, "armed", "unarmed"); err != nil {
		return err
	}
	h, err := s.AwaitHost(ctx, host, func(*api.Host) error { return nil })
	if err == nil && h.Lock != nil {
		err = s.Roost(ctx, "host", "unlock", host)
	}
	if err != nil {
		return err
	}
	return s.AwaitReport(ctx, host, since)
}
