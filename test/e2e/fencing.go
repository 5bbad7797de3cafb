package e2e

import (
	"context"
	"fmt"
	"slices"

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
