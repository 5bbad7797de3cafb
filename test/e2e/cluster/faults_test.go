package cluster

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"roost/appliance/spec"
)

// TestFaults causes the faults that Ceph cannot repair by itself while clients write. Each must raise an alarm that
// names the repair.
func TestFaults(t *testing.T) {
	s := start(t, "ceph-repair/faults")
	s.Build("1", "ceph")
	s.installFirst(containers("1"))
	s.Step("clients write to RBD, CephFS and S3", s.startAlone)
	s.Step("a host vanishes while its monitor joins", s.vanishWhileJoining)
	s.Step("fewer hosts than copies", s.tooFewHosts)
	s.Step("with a third disk, the site becomes redundant", s.makeRedundant)
	s.Step("a disk of another cluster is left untouched", s.foreignDisk)
	s.Step("roost ceph reset-monitor replaces a damaged database", s.resetMonitor)
	s.Step("a monitor's disk is full", s.fillMonitor)
	s.Step("all monitors are lost: no cluster is created", s.loseMonitors)
	s.Step("roost ceph rebuild brings the cluster back", s.rebuild)
	s.Step("a removed host returns", s.returnRemoved)
	s.finish()
}

// vanishWhileJoining cuts the power of a host as soon as its monitor is the second in the map. Two have no quorum
// without either, so the first host must continue alone.
func (s *site) vanishWhileJoining(ctx context.Context) error {
	if err := s.machines[third].LimitState(4 << 30); err != nil { // for fillMonitor
		return err
	}
	if err := s.join(ctx, second, third); err != nil {
		return err
	}
	var joining string
	if err := s.Eventually(ctx, func() error {
		status, err := s.SiteStatus(ctx)
		if err != nil || status.Placement == nil || len(status.Placement.Monitors) < 2 {
			return errors.Join(err, errors.New("no monitor joins"))
		}
		joining = status.Placement.Monitors[1].Name
		return nil
	}); err != nil {
		return err
	}
	if err := s.Eventually(ctx, func() error {
		return s.Script(ctx, s.machines[first], "ceph daemon mon."+first+" mon_status | grep -F "+joining)
	}); err != nil {
		return err
	}
	start := time.Now()
	if err := s.powerOff(joining); err != nil {
		return err
	}
	if err := s.awaitFailover(ctx, joining); err != nil {
		return err
	}
	s.measure("host vanishes while it joins", start, nil, s.kinds...)
	if err := s.awaitAlarm(ctx, "host-offline", "power"); err != nil {
		return err
	}
	if err := s.powerOn(ctx, joining); err != nil {
		return err
	}
	return s.await(ctx, func() error {
		if err := s.checkHosts(ctx); err != nil {
			return err
		}
		return s.checkPlacement(ctx)
	})
}

// tooFewHosts asks for three copies on the disks of two hosts, and then for one again.
func (s *site) tooFewHosts(ctx context.Context) error {
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		c.Ceph.Copies = 3
		c.Ceph.Disks = append(c.Ceph.Disks, s.disk(second, 0), spec.CephDisk{Host: fourth, Path: "/dev/sdb"})
	}); err != nil {
		return err
	}
	if err := s.awaitAlarm(ctx, "ceph-too-few-hosts", "copies"); err != nil {
		return err
	}
	return s.awaitSteady(ctx, time.Now(), nil)
}

// foreignDisk makes an OSD of another cluster with ceph-osd, and lists its disk.
func (s *site) foreignDisk(ctx context.Context) error {
	m := s.machines[second]
	foreign := s.disk(second, 1)
	const create = `mkdir /run/foreign; ln -s %s /run/foreign/block
		ceph-osd --conf /dev/null --no-mon-config --log-file= --admin-socket= --mkfs --id 0 --osd-data /run/foreign \
			--fsid 11111111-2222-3333-4444-555555555555 --osd-uuid 66666666-7777-8888-9999-000000000000 2>&1`
	sum := "head -c 64M " + foreign.Path + " | cksum"
	if err := s.Script(ctx, m, fmt.Sprintf(create, foreign.Path)); err != nil {
		return err
	}
	before, err := s.Exec(ctx, m, sum)
	if err != nil {
		return err
	}
	if err := s.setDisks(ctx, second, s.disk(second, 0), foreign); err != nil {
		return err
	}
	if err := s.awaitAlarm(ctx, "ceph-disk-refused", "wipe"); err != nil {
		return err
	}
	if after, err := s.Exec(ctx, m, sum); err != nil || after != before {
		return fmt.Errorf("the disk's checksum was %s, and is %s: %w", before, after, err)
	}
	if err := s.setDisks(ctx, second, s.disk(second, 0)); err != nil {
		return err
	}
	return s.awaitHealed(ctx)
}

// resetMonitor damages the database of one monitor, and replaces it.
func (s *site) resetMonitor(ctx context.Context) error {
	if err := s.Roost(ctx, "ceph", "reset-monitor", third); err == nil {
		return errors.New("a monitor that works was reset")
	}
	const damage = "echo damaged >/var/lib/ceph/mon/ceph-" + third + "/store.db/CURRENT\n" +
		"systemctl kill --signal=KILL ceph-mon@" + third
	if err := s.Script(ctx, s.machines[third], damage); err != nil {
		return err
	}
	if err := s.awaitAlarm(ctx, "ceph-monitor-down", "monitor"); err != nil {
		return err
	}
	if err := s.awaitTwoMonitors(ctx); err != nil {
		return err
	}
	if err := s.Roost(ctx, "ceph", "reset-monitor", third); err != nil {
		return err
	}
	return s.awaitHealed(ctx)
}

func (s *site) awaitTwoMonitors(ctx context.Context) error {
	return s.await(ctx, func() error {
		var status cephStatus
		if err := s.ceph(ctx, &status, "status"); err != nil || len(status.Quorum) == 3 {
			return errors.Join(err, errors.New("the monitor is still in the quorum"))
		}
		return nil
	})
}

// fillMonitor leaves 1.5 % of a host's /var, and restarts its monitor, which does not start with 2 % or less.
func (s *site) fillMonitor(ctx context.Context) error {
	const fill = `fallocate --length $(df --output=avail,size -B1 /var | awk 'END {printf "%.0f", $1 - $2 * 0.015}') ` +
		"/var/lib/ceph/mon/ceph-" + third + ".damaged/filler" // in the database that resetMonitor has left
	m := s.machines[third]
	if err := s.Script(ctx, m, fill); err != nil {
		return err
	}
	if err := s.awaitAlarm(ctx, "ceph-monitor-full", "roost ceph prune"); err != nil {
		return err
	}
	if err := s.Script(ctx, m, "systemctl restart --no-block ceph-mon@"+third); err != nil {
		return err
	}
	if err := s.awaitTwoMonitors(ctx); err != nil {
		return err
	}
	if err := s.awaitSteady(ctx, time.Now(), nil); err != nil {
		return err
	}
	if err := s.Roost(ctx, "ceph", "prune", third, "--yes"); err != nil {
		return err
	}
	return s.awaitHealed(ctx)
}

// loseMonitors deletes the databases of all monitors, and power-cycles the site.
func (s *site) loseMonitors(ctx context.Context) error {
	s.AllowIdle(5 * time.Minute) // until the site stops waiting for a monitor
	s.stopWriter()               // clients of a rebuilt cluster must connect again
	// The daemons are frozen, so that none can notice the loss before all have suffered it.
	for _, script := range []string{"systemctl kill --signal=STOP roostd 'ceph-mon@*'", "rm -r /var/lib/ceph/mon/*"} {
		for _, name := range s.hosts {
			if err := s.Script(ctx, s.machines[name], script); err != nil {
				return err
			}
		}
	}
	if err := s.powerOff(s.hosts...); err != nil {
		return err
	}
	if err := s.powerOn(ctx, s.hosts...); err != nil {
		return err
	}
	if err := s.awaitAlarm(ctx, "ceph-monitors-lost", "roost ceph rebuild"); err != nil {
		return err
	}
	for _, name := range s.hosts {
		if err := s.Script(ctx, s.machines[name], "! ls -d /var/lib/ceph/mon/*/store.db"); err != nil {
			return fmt.Errorf("%s has created a monitor: %w", name, err)
		}
	}
	return nil
}

func (s *site) rebuild(ctx context.Context) error {
	if err := s.Roost(ctx, "ceph", "rebuild"); err != nil {
		return err
	}
	if err := s.interrupt(ctx, "rebuild"); err != nil {
		return err
	}
	if err := s.awaitHealthy(ctx); err != nil {
		return err
	}
	if err := s.checkSpread(ctx); err != nil {
		return err
	}
	if err := s.startWriter(ctx); err != nil {
		return err
	}
	return s.awaitSteady(ctx, time.Now(), nil)
}

// returnRemoved powers a host on after it was forgotten. Its monitor and its OSD must not rejoin.
func (s *site) returnRemoved(ctx context.Context) error {
	if err := s.powerOff(second); err != nil {
		return err
	}
	if err := s.awaitFailover(ctx, second); err != nil {
		return err
	}
	if err := s.forget(ctx, second); err != nil {
		return err
	}
	without := func() error {
		var status cephStatus
		err := s.ceph(ctx, &status, "status")
		if err == nil && (status.OSDMap.Up != 2 || status.MonMap.Monitors > 2) {
			return fmt.Errorf("the cluster has the OSDs %+v and %d monitors", status.OSDMap, status.MonMap.Monitors)
		}
		return err
	}
	if err := s.await(ctx, without); err != nil {
		return err
	}
	if err := s.powerOn(ctx, second); err != nil {
		return err
	}
	if err := s.awaitAlarm(ctx, "removed-host-running", "Power the machine off"); err != nil {
		return err
	}
	if err := s.awaitSteady(ctx, time.Now(), nil); err != nil {
		return err
	}
	return without()
}
