package ceph

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/test/e2e"
)

const compareImage = "rbd export volumes/judge - 2>/dev/null | cmp - /var/tmp/image"

// awaitOutput waits until a script in the host prints a text.
func (s *site) awaitOutput(ctx context.Context, script, want string) error {
	return s.Poll(ctx, 2*time.Second, func() error {
		out, err := s.Exec(ctx, s.Controller, script)
		if err == nil && out != want {
			err = fmt.Errorf("%s prints %q instead of %q", script, out, want)
		}
		return err
	})
}

func (s *site) awaitAlarm(ctx context.Context, kind string, present bool) error {
	return s.AwaitAlarms(ctx, func(list []api.Alarm) bool { return e2e.HasAlarm(list, kind) == present })
}

// awaitClean waits until Ceph is ready, and has all replicas where they belong.
func (s *site) awaitClean(ctx context.Context) error {
	s.AllowIdle(3 * time.Minute)
	if err := s.Poll(ctx, 2*time.Second, func() error { return s.settledCeph(ctx) }); err != nil {
		return err
	}
	_, err := s.AwaitHost(ctx, "controller-0", e2e.Ready(time.Time{}, "ceph"))
	if err != nil {
		return err
	}
	return s.Script(ctx, s.Controller, compareImage)
}

// changeMemory sets the memory target, which the same processes must get.
func (s *site) changeMemory(ctx context.Context) error {
	before, err := s.Exec(ctx, s.Controller, daemonIDs)
	if err != nil {
		return err
	}
	if err := s.changeCeph(ctx, func(c *spec.Ceph) { c.OSDMemory = "1100MiB" }); err != nil {
		return err
	}
	const target = "ceph daemon osd.2 config get osd_memory_target | tr -dc 0-9"
	if err := s.awaitOutput(ctx, target, fmt.Sprint(1100<<20)); err != nil {
		return err
	}
	return s.awaitOutput(ctx, daemonIDs, before)
}

// hangOSD stops the process of an OSD. Its connections stay open, so only missed heartbeats reveal it.
func (s *site) hangOSD(ctx context.Context) error {
	start := time.Now()
	if err := s.Script(ctx, s.Controller, "systemctl kill --signal=STOP ceph-osd@1\n"+
		"timeout 60 rados --pool volumes put probe /etc/os-release"); err != nil {
		return err
	}
	s.Figure("pause of a write when an OSD of the only host hangs", e2e.Since(start))
	if err := s.Script(ctx, s.Controller, "systemctl kill --signal=CONT ceph-osd@1"); err != nil {
		return err
	}
	return s.awaitClean(ctx)
}

// flapOSD crashes an OSD four times. It must then stay down until an operator starts it.
func (s *site) flapOSD(ctx context.Context) error {
	const state = "systemctl show --value -p NRestarts -p SubState ceph-osd@2 | sort | xargs"
	s.AllowIdle(5 * time.Minute)
	for n := range 4 {
		if err := s.awaitOutput(ctx, state, fmt.Sprint(n, " running")); err != nil {
			return err
		}
		if err := s.awaitOutput(ctx, "ceph daemon osd.2 status | grep -c active", "1"); err != nil {
			return err
		}
		if err := s.Script(ctx, s.Controller, "systemctl kill --signal=ABRT ceph-osd@2"); err != nil {
			return err
		}
	}
	if err := s.awaitOutput(ctx, state, "3 auto-restart"); err != nil {
		return err
	}
	if err := s.awaitAlarm(ctx, "ceph-disk-down", true); err != nil {
		return err
	}
	if err := s.awaitOutput(ctx, "ceph osd dump | grep -c '^osd.2 down'", "1"); err != nil {
		return err
	}
	delay, err := s.Exec(ctx, s.Controller, "systemctl show --value -p RestartUSecNext ceph-osd@2")
	if err != nil || !strings.HasPrefix(delay, "6min") {
		return fmt.Errorf("the fourth restart has the delay %q: %w", delay, err)
	}
	if err := s.Roost(ctx, "ceph", "restart-osd", "controller-0", "osd.2"); err != nil {
		return err
	}
	return s.awaitClean(ctx)
}

func (s *site) pruneDumps(ctx context.Context) error {
	if err := s.Script(ctx, s.Controller, "ls /var/lib/ceph/crash/*/meta"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "ceph", "prune", "controller-0", "--yes"); err != nil {
		return err
	}
	return s.awaitOutput(ctx, "ls /var/lib/ceph/crash", "posted")
}

// damageOSD destroys the superblock of BlueFS, which follows the label, and cuts the power.
func (s *site) damageOSD(ctx context.Context) error {
	if err := s.Roost(ctx, "ceph", "recreate-osd", "controller-0", s.Disk(3), "--yes"); err == nil {
		return errors.New("an OSD that works was recreated")
	}
	damage := "systemctl kill --signal=STOP 'ceph-osd@*'\n" +
		"dd if=/dev/zero of=" + s.Disk(3) + " bs=4096 seek=1 count=1 oflag=direct conv=notrunc,fsync 2>&1"
	if err := s.Script(ctx, s.Controller, damage); err != nil {
		return err
	}
	if err := s.Controller.PowerOff(); err != nil {
		return err
	}
	start := time.Now()
	if err := s.Controller.PowerOn(ctx); err != nil {
		return err
	}
	if _, err := s.AwaitHost(ctx, "controller-0", func(h *api.Host) error {
		if c := h.Component("ceph"); c == nil || !c.Serving || !strings.Contains(c.Reason, s.Disk(3)) {
			return fmt.Errorf("its Ceph is %+v", c)
		}
		return nil
	}); err != nil {
		return err
	}
	s.Figure("power on to CephFS and S3 with a damaged OSD", e2e.Since(start))
	if err := s.checkFiles(ctx); err != nil {
		return err
	}
	if err := s.checkObjects(ctx); err != nil {
		return err
	}
	return s.awaitAlarm(ctx, "ceph-disk-down", true)
}

func (s *site) recreateOSD(ctx context.Context) error {
	if err := s.Roost(ctx, "ceph", "recreate-osd", "controller-0", s.Disk(3), "--yes"); err != nil {
		return err
	}
	if err := s.awaitOutput(ctx, "ceph osd dump | grep -c '^osd.* up '", "3"); err != nil {
		return err
	}
	return s.awaitClean(ctx)
}

// holdRecovery fails one of four OSDs while the others have no room. A sparse object counts with its full size, so the
// test needs no space.
func (s *site) holdRecovery(ctx context.Context) error {
	const fill = `python3 -c 'import rados
cluster = rados.Rados(conffile=""); cluster.connect(); pool = cluster.open_ioctx("volumes")
for i in range(90): pool.write("filler%d" % i, b"x", 100 << 20)'`
	const flagged, dropIn = "ceph osd dump | grep -c noout || true", "/run/systemd/system/ceph-osd@0.service.d"
	if err := s.Script(ctx, s.Controller, fill); err != nil {
		return err
	}
	if err := s.awaitAlarm(ctx, "ceph-recovery-space-low", true); err != nil {
		return err
	}
	const restart = "\nsystemctl daemon-reload; systemctl restart --no-block ceph-osd@0"
	const fail = "mkdir " + dropIn + `; printf '[Service]\nExecStartPre=/bin/false\n' >` + dropIn + "/broken.conf"
	if err := s.Script(ctx, s.Controller, fail+restart); err != nil {
		return err
	}
	if err := s.awaitAlarm(ctx, "ceph-recovery-blocked", true); err != nil {
		return err
	}
	if err := s.awaitOutput(ctx, flagged, "1"); err != nil {
		return err
	}
	if err := s.Script(ctx, s.Controller, "rados --pool volumes rm $(seq -f filler%g 0 89)"); err != nil {
		return err
	}
	if err := s.awaitOutput(ctx, flagged, "0"); err != nil {
		return err
	}
	if err := s.Script(ctx, s.Controller, "rm -r "+dropIn+restart); err != nil {
		return err
	}
	return s.awaitClean(ctx)
}

// separateClasses gives the second disk a class of its own, and binds the pools to the other three.
func (s *site) separateClasses(ctx context.Context) error {
	if err := s.changeCeph(ctx, func(c *spec.Ceph) {
		c.DeviceClass = spec.AnyClass // a new mix is refused without it
		for i, class := range []string{"fast", "slow", "fast", "fast"} {
			c.Disks[i].Class = class
		}
	}); err != nil {
		return err
	}
	if err := s.changeCeph(ctx, func(c *spec.Ceph) { c.DeviceClass = "" }); err != nil {
		return err
	}
	if err := s.awaitAlarm(ctx, "ceph-classes-mixed", true); err != nil {
		return err
	}
	if err := s.changeCeph(ctx, func(c *spec.Ceph) { c.DeviceClass = "fast" }); err != nil {
		return err
	}
	s.AllowIdle(5 * time.Minute)
	const groups = "ceph pg ls-by-osd $(ceph osd crush class ls-osd slow) | awk '/^[0-9]/ {n++} END {print n+0}'"
	const scaled = "ceph osd pool autoscale-status | grep -c '^volumes'" // it omits pools with overlapping rules
	if err := s.awaitOutput(ctx, "ceph osd crush class ls-osd fast | wc -l", "3"); err != nil {
		return err
	}
	if err := s.awaitOutput(ctx, groups, "0"); err != nil {
		return err
	}
	if err := s.awaitOutput(ctx, scaled, "1"); err != nil {
		return err
	}
	if err := s.awaitAlarm(ctx, "ceph-classes-mixed", false); err != nil {
		return err
	}
	if err := s.changeCeph(ctx, func(c *spec.Ceph) { c.DeviceClass = spec.AnyClass }); err != nil {
		return err
	}
	if err := s.awaitOutput(ctx, "ceph osd pool ls detail | grep -o 'crush_rule [0-9]*' | sort -u",
		"crush_rule 0"); err != nil {
		return err
	}
	return s.awaitClean(ctx)
}
