package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"roost/appliance/api"
)

// HasCurrentLoader is a condition for [Site.AwaitHost]: both EFI system partitions have the release's loader.
func HasCurrentLoader(h *api.Host) error {
	if l := h.Software.Loader; l == nil || l.State != api.LoaderCurrent || !l.RescueReady {
		return fmt.Errorf("its boot loader is %+v", l)
	}
	return Serving(h)
}

// UpdateLoader returns the step that updates a VM to release n, which has another boot loader.
func (s *Site) UpdateLoader(n, host string) func(context.Context) error {
	return func(ctx context.Context) error {
		before, err := s.AwaitHost(ctx, host, HasCurrentLoader)
		if err != nil {
			return err
		}
		var u api.Update
		var h api.Host
		err = s.Publish(ctx, n)
		if err == nil {
			err = s.Roost(ctx, "update", "start", s.Digest(n), "--only", host, "--wait")
		}
		if err == nil {
			err = s.Query(ctx, &u, "update", "status")
		}
		if err == nil {
			err = s.Query(ctx, &h, "host", "show", host)
		}
		if err == nil {
			err = HasCurrentLoader(&h)
		}
		switch {
		case err != nil:
			return err
		case !strings.Contains(strings.Join(u.Notes, "\n"), "restart a second time"):
			return fmt.Errorf("the update does not announce the second restart: %q", u.Notes)
		case h.Software.Loader.Digest == before.Software.Loader.Digest || len(h.Boots) != len(before.Boots):
			return fmt.Errorf("the loader is %+v after the unplanned restarts %v", h.Software.Loader, h.Boots)
		}
		s.Figure("boot loader after the update", h.Software.Loader.Version)
		return nil
	}
}

// BootRescue returns the step that destroys the primary EFI system partition of a VM, which must boot and repair it.
func (s *Site) BootRescue(host string) func(context.Context) error {
	return func(ctx context.Context) error {
		m := s.MachineOf(host)
		if err := m.PowerOff(); err != nil {
			return err
		}
		disk, err := os.OpenFile(m.DiskPath(), os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		_, err = disk.WriteAt(make([]byte, 4<<20), 1<<20)
		if err := errors.Join(err, disk.Close()); err != nil {
			return err
		}
		if err := m.PowerOn(ctx); err != nil {
			return err
		}
		err = s.AwaitAlarms(ctx, func(list []api.Alarm) bool { return HasAlarm(list, "rescue-partition-booted") })
		if err == nil {
			_, err = s.AwaitHost(ctx, host, HasCurrentLoader)
		}
		return err
	}
}
