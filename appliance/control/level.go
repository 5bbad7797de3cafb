package control

import (
	"context"
	"fmt"
	"log/slog"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// outdatedHost returns the name of an installed host whose release is before [images.PreviousLevel], or "". It needs no
// quorum.
func (c *Control) outdatedHost(ctx context.Context) (name string, err error) {
	err = c.store.LocalView(ctx, func(tx *store.Tx) error {
		for _, h := range store.Hosts().Scan(tx) {
			if r := h.Software.Running; h.Phase == api.InService && r != nil && r.BuiltBy() < images.PreviousLevel {
				name = h.Name
			}
		}
		return nil
	})
	return name, err
}

// checkTrial fails the trial of this release if the update has left a host behind that needs release 0.4 first. It
// runs before any manager, so that this release never controls such a host as the result of an update.
func (u *Unit) checkTrial(ctx context.Context, c *Control) error {
	if !c.config.trial {
		return nil
	}
	name, err := c.outdatedHost(ctx)
	if err != nil || name == "" {
		return err
	}
	u.status.setSkipsRelease(u.log)
	return fmt.Errorf("cannot control a site with host %s: %w", name, images.ErrSkippedRelease)
}

func (s *status) setSkipsRelease(log *slog.Logger) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.SkipsRelease = true
	s.write(log)
}

// SkipsRelease reports whether this host's control plane has found that the update on trial skips release 0.4.
func SkipsRelease(root string) bool {
	last, err := readStatus(root)
	return err == nil && last.SkipsRelease
}
