package ceph

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// TestCeph brings Ceph up in a container on loop devices, from its site file alone, and checks it with the stock
// clients. Encrypted disks are not shown, because this computer's kernel may have no dm-crypt.
func TestCeph(t *testing.T) {
	const size = 10 << 30 // sparse
	s := start(t, "ceph/single")
	s.Build("1", "ceph")
	s.MakeSingle(lab.Spec{Disks: []int64{size, size, size, size}}, s.CephFlags()...)
	s.BringUp("ceph")
	s.Step("its first start is no failure", s.CheckQuietStart)
	s.Step("measure it", s.measureCeph)
	s.Step("write and read as the operator", s.useCeph)
	s.Step("the number of copies changes without a restart", s.changeCopies)
	s.Step("OSDs restart one at a time for new settings", s.rollOSDs)
	s.Step("add a file system and a gateway", s.addCephServices)
	s.Step("a stock client mounts the file system", s.useFiles)
	s.Step("a stock client of S3 puts and gets objects", s.useObjects)
	s.Step("connections are encrypted, and a client that insists on crc is refused", s.checkEncryption)
	s.backupSteps()
	s.Step("a disk whose service fails is an alarm", s.BreakUnit("ceph-osd@1.service", "ceph-disk-down"))
	s.Step("all is back after a power cut", s.restartCeph)
	s.Step("the memory of OSDs changes without a restart", s.changeMemory)
	s.Step("a hung OSD is marked down", s.hangOSD)
	s.Step("an OSD that keeps crashing backs off", s.flapOSD)
	s.Step("roost ceph prune deletes its crash dumps", s.pruneDumps)
	s.Step("CephFS and S3 start despite a damaged OSD", s.damageOSD)
	s.Step("roost ceph recreate-osd replaces it", s.recreateOSD)
	s.Step("a disk with somebody's data is left alone", s.refuseCephDisk)
	s.Step("it is wiped on request, while the daemon is killed again and again", s.addCephDisk)
	s.Step("an OSD whose data does not fit stays in", s.holdRecovery)
	s.Step("pools move to a device class and back", s.separateClasses)
	s.Step("a disk that is gone leaves", s.loseCephDisk)
	s.Step("roost site verify tests a volume", s.verifyVolume)
	s.Step("a drill of the only host needs --force", s.drillOnlyHost)
}

func (s *site) measureCeph(ctx context.Context) error {
	took, err := s.TimeToReady(ctx, "ceph")
	if err != nil {
		return err
	}
	s.Figure("roostd start to Ceph ready with three OSDs (target 40 s)", took.String())
	used, err := s.HostMemory(ctx)
	if err != nil {
		return err
	}
	s.Figure("memory of the host with Ceph, proportional", fmt.Sprintf("%d MiB", used))
	return s.CheckCeph(ctx)
}

// useCeph gives the container the operator's access, and nothing else, and writes and reads with it.
func (s *site) useCeph(ctx context.Context) error {
	if err := s.FetchCeph(ctx); err != nil {
		return err
	}
	for _, name := range []string{"ceph.conf", "ceph.client.admin.keyring"} {
		text, err := os.ReadFile(s.Path("access", name))
		if err != nil {
			return err
		}
		if err := s.Upload(ctx, name, string(text)); err != nil {
			return err
		}
	}
	out, err := s.Exec(ctx, s.Controller, cephArgs+`
rados $A bench 5 write --pool volumes | awk '/^Bandwidth/ {print int($3)}'
head -c 67108864 /dev/urandom >/var/tmp/image
rbd $A import /var/tmp/image volumes/judge >/dev/null 2>&1
rbd $A export volumes/judge - 2>/dev/null | cmp - /var/tmp/image`)
	if err != nil {
		return err
	}
	s.Figure("rados bench, three copies on one disk of the computer", out+" MB/s written")
	return nil
}

const cephArgs = `A="--conf /run/judge/ceph.conf --keyring /run/judge/ceph.client.admin.keyring"`

// restartCeph cuts the power, and checks the cluster and its data afterwards.
func (s *site) restartCeph(ctx context.Context) error {
	if err := s.Controller.PowerOff(); err != nil {
		return err
	}
	start, err := s.PowerOnComponents(ctx, "ceph")
	if err != nil {
		return err
	}
	s.Figure("power on to Ceph ready again", e2e.Since(start))
	_, err = s.Exec(ctx, s.Controller, compareImage)
	if err != nil {
		return err
	}
	if err := s.checkFiles(ctx); err != nil {
		return err
	}
	if err := s.checkObjects(ctx); err != nil {
		return err
	}
	return s.CheckCeph(ctx)
}

// changeCeph changes the host's configuration as an operator does.
func (s *site) changeCeph(ctx context.Context, change func(*spec.Ceph)) error {
	return s.ChangeHost(ctx, "controller-0", func(c *spec.Config) { change(c.Ceph) })
}

// daemonIDs is a script that prints the process ids of Ceph's daemons.
const daemonIDs = "systemctl show --value -p MainPID 'ceph-mon@*' 'ceph-mgr@*' 'ceph-osd@*' | sort -n"

// changeCopies goes to one copy and back to three, with the same processes.
func (s *site) changeCopies(ctx context.Context) error {
	before, err := s.Exec(ctx, s.Controller, daemonIDs)
	if err != nil {
		return err
	}
	for _, copies := range []int{1, 3} {
		start := time.Now()
		if err := s.changeCeph(ctx, func(c *spec.Ceph) { c.Copies = copies }); err != nil {
			return err
		}
		if _, err := s.AwaitHost(ctx, "controller-0", e2e.Ready(start, "ceph")); err != nil {
			return err
		}
		if n, err := s.Number(ctx, "ceph osd pool get volumes size | cut -d' ' -f2"); err != nil || n != copies {
			return fmt.Errorf("the pool has %d copies instead of %d: %w", n, copies, err)
		}
	}
	if after, err := s.Exec(ctx, s.Controller, daemonIDs); err != nil || after != before {
		return fmt.Errorf("the daemons were %q and are %q: %w", before, after, err)
	}
	return nil
}

// rollOSDs makes the settings newer than the daemons. Each OSD must boot in an epoch of its own, after the one before.
func (s *site) rollOSDs(ctx context.Context) error {
	start := time.Now()
	if _, err := s.Exec(ctx, s.Controller, "touch /run/roost/ceph/settings"); err != nil {
		return err
	}
	if _, err := s.AwaitHost(ctx, "controller-0", e2e.Ready(start, "ceph")); err != nil {
		return err
	}
	// "osd.0 up   in  weight 1 up_from 31 up_thru 40 down_at 29 …", by the epoch in which it went down
	out, err := s.Exec(ctx, s.Controller, `ceph osd dump | awk '/^osd\./ {print $11, $7}' | sort -n |
awk '$1 > up {n++} {up = $2} END {print n}'`)
	if err != nil || out != "3" {
		return fmt.Errorf("%q of 3 OSDs restarted while the others were up: %w", out, err)
	}
	return s.CheckCeph(ctx)
}

func (s *site) refuseCephDisk(ctx context.Context) error {
	if _, err := s.Exec(ctx, s.Controller, "echo somebody | dd of="+s.Disk(4)+
		" bs=4096 seek=100 conv=notrunc,sync 2>/dev/null"); err != nil {
		return err
	}
	err := s.changeCeph(ctx, func(c *spec.Ceph) { c.Disks = append(c.Disks, spec.CephDisk{Path: s.Disk(4)}) })
	if err != nil {
		return err
	}
	want := s.Disk(4) + " contains unknown data and is left untouched"
	_, err = s.AwaitHost(ctx, "controller-0", func(h *api.Host) error {
		if c := h.Component("ceph"); c == nil || c.State != api.Failed || !strings.Contains(c.Reason, want) {
			return fmt.Errorf("its Ceph is %+v", c)
		}
		return nil
	})
	if err != nil {
		return err
	}
	word, err := s.Exec(ctx, s.Controller, "dd if="+s.Disk(4)+" bs=4096 skip=100 count=1 2>/dev/null | head -c 8")
	if err == nil && word != "somebody" {
		err = fmt.Errorf("the disk now holds %q", word)
	}
	if err != nil {
		return err
	}
	return s.CheckCeph(ctx)
}

// addCephDisk has the fourth disk become an OSD, and kills the daemon every few seconds until it has.
func (s *site) addCephDisk(ctx context.Context) error {
	if err := s.changeCeph(ctx, func(c *spec.Ceph) { c.Disks[3].Wipe = true }); err != nil {
		return err
	}
	const kill = "systemctl kill --signal=KILL roostd.service; for i in 1 2 3 4 5; do sleep 1; ceph osd dump | grep -c '^osd.* up ' && break; done | tail -1"
	for range 4 {
		if _, err := s.Exec(ctx, s.Controller, kill); err != nil {
			return err
		}
	}
	// It is healthy for a moment, then not while copies move to the disk, then for good.
	_, err := s.AwaitHost(ctx, "controller-0", func(h *api.Host) error {
		if n, err := s.Number(ctx, "ceph osd dump | grep -c '^osd.* up '"); err != nil || n != 4 {
			return fmt.Errorf("%d OSDs are up: %w", n, err)
		}
		if err := e2e.Ready(time.Time{}, "ceph")(h); err != nil {
			return err
		}
		return s.settledCeph(ctx)
	})
	return err
}

// settledCeph checks that the cluster is healthy, and has no misplaced replica.
func (s *site) settledCeph(ctx context.Context) error {
	stray, err := s.Exec(ctx, s.Controller,
		"ceph pg stat | grep -E 'remapped|degraded|undersized|peering|creating|unknown|backfill|recover' || true")
	if err == nil && stray != "" {
		err = fmt.Errorf("copies are not yet where they belong: %s", stray)
	}
	if err != nil {
		return err
	}
	return s.CheckCeph(ctx)
}

// loseCephDisk takes a disk away and has its OSD leave. Copies of what it held are made elsewhere.
func (s *site) loseCephDisk(ctx context.Context) error {
	if _, err := s.Exec(ctx, s.Controller, "rm "+s.Disk(2)); err != nil {
		return err
	}
	if err := s.changeCeph(ctx, func(c *spec.Ceph) { c.Disks[1].Gone = true }); err != nil {
		return err
	}
	start := time.Now()
	_, err := s.AwaitHost(ctx, "controller-0", func(h *api.Host) error {
		if n, err := s.Number(ctx, "ceph osd ls | wc -l"); err != nil || n != 3 {
			return fmt.Errorf("%d OSDs are left: %w", n, err)
		}
		if err := e2e.Ready(time.Time{}, "ceph")(h); err != nil {
			return err
		}
		return s.settledCeph(ctx)
	})
	if err != nil {
		return err
	}
	s.Figure("a lost disk's OSD purged and HEALTH_OK again", e2e.Since(start))
	_, err = s.Exec(ctx, s.Controller, compareImage)
	if err != nil {
		return err
	}
	return s.CheckCeph(ctx)
}
