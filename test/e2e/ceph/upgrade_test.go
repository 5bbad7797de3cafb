package ceph

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/test/e2e"
)

// TestUpgrade takes a container with data from Ceph 18 to Ceph 20.
func TestUpgrade(t *testing.T) {
	const size = 10 << 30 // sparse
	s := start(t, "ceph/upgrade")
	s.Build("1", "ceph")
	s.Build("broken", "ceph-20-broken")
	s.Build("20", "ceph-20")
	s.MakeSingle(lab.Spec{Disks: []int64{size, size, size, size}}, s.CephFlags()...)
	s.BringUp("ceph")
	s.Step("write a volume", s.useCeph)
	s.Step("add a file system and a gateway", s.addCephServices)
	s.Step("write a file", s.useFiles)
	s.Step("write objects", s.useObjects)
	s.Step("the update is refused without --no-way-back", func(ctx context.Context) error {
		if err := s.Publish(ctx, "broken"); err != nil {
			return err
		}
		if err := s.Publish(ctx, "20"); err != nil {
			return err
		}
		return s.Refused(ctx, []string{"--no-way-back"}, "update", "start", s.Digest("20"))
	})
	s.Step("a failed gate returns to Ceph 18", func(ctx context.Context) error {
		err := s.Refused(ctx, []string{"ssh"}, "update", "start", s.Digest("broken"), "--no-way-back", "--wait")
		if err != nil {
			return err
		}
		if err := s.checkData(ctx, "1", "reef"); err != nil {
			return err
		}
		return s.Roost(ctx, "update", "abort")
	})
	s.Step("Ceph 20 stays stopped after the commit", s.installHeld)
	s.Step("an undo returns to Ceph 18", func(ctx context.Context) error {
		err := s.Roost(ctx, "update", "undo", "--yes", "--wait")
		if err != nil {
			return err
		}
		if err := s.checkData(ctx, "1", "reef"); err != nil {
			return err
		}
		return s.Roost(ctx, "host", "clear", "controller-0")
	})
	s.Step("install Ceph 20 again", s.installHeld)
	s.Step("the upgrade continues after a power cut", s.finishUpgrade)
	s.Step("no data is lost", func(ctx context.Context) error { return s.checkData(ctx, "20", "tentacle") })
	s.Step("Ceph 18 is refused", func(ctx context.Context) error {
		why := []string{"ceph 18 cannot go back from 20"}
		if err := s.Refused(ctx, why, "host", "rollback", "controller-0", "--force"); err != nil {
			return err
		}
		// the site has removed it, because no host can run it
		if err := s.Publish(ctx, "1"); err != nil {
			return err
		}
		return s.Refused(ctx, why, "update", "start", s.Digest("1"), "--force")
	})
}

// installHeld commits the release with Ceph 20, and checks that nothing has changed Ceph's files since the boot.
func (s *site) installHeld(ctx context.Context) error {
	if err := s.Roost(ctx, "update", "start", s.Digest("20"), "--no-way-back", "--wait"); err != nil {
		return err
	}
	pending := func(list []api.Alarm) bool { return e2e.HasAlarm(list, "ceph-upgrade-pending") }
	if err := s.AwaitAlarms(ctx, pending); err != nil {
		return err
	}
	out, err := s.Exec(ctx, s.Controller,
		"pgrep -l '^(ceph-|radosgw)' || true; find /var/lib/ceph -type f -newer /etc/ceph/ceph.conf")
	if err == nil && out != "" {
		err = fmt.Errorf("running or changed before the confirmation: %s", out)
	}
	return err
}

func (s *site) finishUpgrade(ctx context.Context) error {
	start := time.Now()
	if err := s.Roost(ctx, "update", "finish", "--yes"); err != nil {
		return err
	}
	_, err := s.AwaitHost(ctx, "controller-0", func(h *api.Host) error {
		if h.CephStage == "" {
			return errors.New("its monitor has not started yet")
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := s.Controller.PowerOff(); err != nil {
		return err
	}
	if err := s.Controller.PowerOn(ctx); err != nil {
		return err
	}
	if _, err := s.AwaitHost(ctx, "controller-0", e2e.Ready(start, "ceph")); err != nil {
		return err
	}
	if err := s.Eventually(ctx, func() error { return s.checkCluster(ctx, "tentacle") }); err != nil {
		return err
	}
	s.Figure("confirmation to the end of the upgrade, with a power cut", e2e.Since(start))
	return nil
}

// checkCluster checks that all daemons have a version, that the OSD map requires it, and that noout is not set.
func (s *site) checkCluster(ctx context.Context, name string) error {
	_, err := s.Exec(ctx, s.Controller, `
test "$(ceph versions | grep 'ceph version' | grep -vc ' `+name+` ')" = 0
ceph osd dump | grep -qx 'require_osd_release `+name+`'
ceph osd dump | grep '^flags' | grep -qv noout`)
	return err
}

// checkData reads all that was written, once the host runs release n.
func (s *site) checkData(ctx context.Context, n, name string) error {
	if _, err := s.AwaitHost(ctx, "controller-0", func(h *api.Host) error {
		if err := s.Runs(n)(h); err != nil {
			return err
		}
		return e2e.Ready(time.Time{}, "ceph")(h)
	}); err != nil {
		return err
	}
	_, err := s.Exec(ctx, s.Controller, "rbd export volumes/judge - 2>/dev/null | cmp - /var/tmp/image")
	if err != nil {
		return err
	}
	if err := s.checkFiles(ctx); err != nil {
		return err
	}
	if err := s.checkObjects(ctx); err != nil {
		return err
	}
	return s.checkCluster(ctx, name)
}
