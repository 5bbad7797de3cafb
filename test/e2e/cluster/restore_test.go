package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/e2e"
)

const recordsItem = "rbd/volumes/records"

// recovery is a site with a backup of its clients' records.
type recovery struct {
	*site
	saved  map[kind]history // acknowledged before the backup began
	target string           // its objects when the site was turned off
}

// TestRestore restores the data of three hosts in a drill, on blank hosts, and at another site.
func TestRestore(t *testing.T) {
	s := &recovery{site: start(t, "ceph-repair/restore"), saved: map[kind]history{}}
	s.Build("1", "ceph")
	s.installThree(containers("1"))
	s.Step("an S3 server starts outside the site", s.StartS3)
	s.Step("clients write to RBD, CephFS and S3 during two backups", s.backUp)

	s.Step("a drill installs one spare while the site is out of its reach", s.startDrill)
	s.Step("it gives up the other hosts, and starts an empty Ceph", s.shrink)
	s.Step("it restores every record", s.restoreAll)
	s.Step("it has not changed the target", s.endDrill)

	s.Step("the site is destroyed, and restored to a blank host", s.destroy)
	s.Step("two more blank hosts join, and an empty Ceph starts", s.regrow)
	s.Step("one command restores every record", s.restoreAll)
	s.Step("the site is redundant, and its backups continue", func(ctx context.Context) error {
		if err := s.awaitRedundant(ctx); err != nil {
			return err
		}
		if err := s.BackUpData(ctx); err != nil {
			return err
		}
		return s.Roost(ctx, "backup", "verify")
	})

	s.Step("install another site with the same name", s.installOther)
	s.Step("it restores an image with the first one's root key, and cannot share its target", s.restoreFrom)
	s.Step("its nearly full Ceph is backed up, keeps no snapshot, and refuses a restore", s.fillUp)
}

func (s *recovery) backUp(ctx context.Context) error {
	writing, stop := context.WithCancel(ctx)
	defer stop()
	if err := s.startClients(writing); err != nil {
		return err
	}
	if err := s.EnableBackups(ctx); err != nil {
		return err
	}
	if err := s.awaitSteady(ctx, time.Now(), s.hosts); err != nil {
		return err
	}
	for _, k := range s.kinds {
		s.saved[k] = s.ledger.ofKind(k).acknowledged()
	}
	return s.BackUpData(ctx)
}

// turnOff cuts the power of all hosts, and lists the target.
func (s *recovery) turnOff(ctx context.Context) (err error) {
	if err = s.powerOff(s.hosts...); err == nil {
		s.target, err = s.ListTarget(ctx)
	}
	return err
}

func (s *recovery) checkTarget(ctx context.Context) error {
	now, err := s.ListTarget(ctx)
	if err == nil && now != s.target {
		err = fmt.Errorf("the target had\n%s\nand has\n%s", s.target, now)
	}
	return err
}

// seed restores the site to a blank machine. Flags are for roost pxe serve.
func (s *recovery) seed(ctx context.Context, m *lab.Machine, flags ...string) error {
	s.Controller = m
	return s.SeedFromTarget(ctx, append(flags, "--mac", m.MAC())...)
}

func (s *recovery) startDrill(ctx context.Context) error {
	if err := s.turnOff(ctx); err != nil {
		return err
	}
	return s.seed(ctx, s.machines[fourth]) // a drill is the default
}

func (s *recovery) shrink(ctx context.Context) error {
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		c.Ceph.Copies = 1
		c.Ceph.Disks = []spec.CephDisk{{Host: first, Path: s.Controller.DataID(0)}}
	}); err != nil {
		return err
	}
	return s.StartEmptyCeph(ctx)
}

func (s *recovery) restoreAll(ctx context.Context) error {
	if err := s.Roost(ctx, "backup", "restore", "--all"); err != nil {
		return err
	}
	if err := s.renewAccess(ctx); err != nil {
		return err
	}
	if err := s.checkSaved(ctx, s.kinds...); err != nil {
		return err
	}
	return s.AwaitAlarms(ctx, func(list []api.Alarm) bool { return !e2e.HasAlarm(list, "data-restore-needed") })
}

func (s *recovery) renewAccess(ctx context.Context) error {
	if err := os.RemoveAll(s.Path("access", "ceph.client.admin.keyring")); err != nil {
		return err
	}
	return s.fetchAccess(ctx)
}

func (s *recovery) checkSaved(ctx context.Context, kinds ...kind) (all error) {
	for _, k := range kinds {
		stored, err := s.read(ctx, k)
		all = errors.Join(all, err, s.compare(k, s.saved[k], stored))
	}
	return all
}

func (s *recovery) endDrill(ctx context.Context) error {
	if err := s.Refused(ctx, []string{"readOnly"}, "backup", "run"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "backup", "verify"); err != nil {
		return err
	}
	if err := s.Controller.PowerOff(); err != nil {
		return err
	}
	return s.checkTarget(ctx)
}

func (s *recovery) destroy(ctx context.Context) error {
	for i, host := range s.hosts {
		if err := s.machines[host].Remove(); err != nil {
			return err
		}
		if err := s.blank(ctx, host, fmt.Sprint("c", 5+i)); err != nil {
			return err
		}
	}
	s.hosts = []string{first}
	return s.seed(ctx, s.machines[first], "--old-host-is-off")
}

func (s *recovery) regrow(ctx context.Context) error {
	if err := s.join(ctx, second, third); err != nil {
		return err
	}
	if err := s.declareRedundancy(ctx); err != nil {
		return err
	}
	return s.StartEmptyCeph(ctx)
}

func (s *recovery) installOther(ctx context.Context) (err error) {
	m := e2e.Container("c8", "1")
	m.Disks = []int64{5 << 30}
	s.Controller, err = s.Add(ctx, m)
	if err != nil {
		return err
	}
	if err := s.turnOff(ctx); err != nil {
		return err
	}
	if err := os.Rename(s.Path("site"), s.Path("first")); err != nil {
		return err
	}
	if err := os.RemoveAll(s.Path("config")); err != nil {
		return err
	}
	if err := os.Remove(s.Path("access", "ceph.client.admin.keyring")); err != nil {
		return err
	}
	if err := s.InitSite(ctx, "--ceph", s.Controller.DataID(0), "--ceph-copies", "1"); err != nil {
		return err
	}
	if err := s.InstallController(ctx); err != nil {
		return err
	}
	if err := s.awaitHost(ctx, first, e2e.Ready(time.Time{}, "ceph")); err != nil {
		return err
	}
	return s.FetchCeph(ctx)
}

func (s *recovery) restoreFrom(ctx context.Context) error {
	withKeyOf := func(site string) []string {
		return []string{"backup", "restore", recordsItem, "volumes/records", "--from", s.Path("target.yaml"),
			"--root-key", s.Path(site, "root.key")}
	}
	if err := s.Refused(ctx, []string{"this is another key"}, withKeyOf("site")...); err != nil {
		return err
	}
	if err := s.Roost(ctx, withKeyOf("first")...); err != nil {
		return err
	}
	if err := s.checkSaved(ctx, rbdImage); err != nil {
		return err
	}
	if err := s.checkTarget(ctx); err != nil {
		return err
	}
	if err := s.setTarget(ctx, "data/"); err != nil {
		return err
	}
	return s.Refused(ctx, []string{"belongs to another site"}, "backup", "run")
}

func (s *recovery) setTarget(ctx context.Context, prefix string) error {
	return s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		c.Backup = e2e.BackupTarget()
		c.Backup.S3.Prefix = "other-site/"
		c.Backup.Data.S3.Prefix = prefix
	})
}

// fillUp fills Ceph to 91 % with objects that are no image.
func (s *recovery) fillUp(ctx context.Context) error {
	var df struct {
		Stats struct {
			Size int64 `json:"total_bytes"`
			Used int64 `json:"total_used_raw_bytes"`
		}
	}
	if err := s.setTarget(ctx, "other-data/"); err != nil {
		return err
	}
	if err := s.BackUpData(ctx); err != nil {
		return err
	}
	if err := s.ceph(ctx, &df, "df"); err != nil {
		return err
	}
	if err := s.StockScript(ctx, fmt.Sprint("rbd snap ls volumes/records | grep roost; rados --pool volumes "+
		"bench 900 write --no-cleanup --max-objects ", (df.Stats.Size*91/100-df.Stats.Used)>>22)); err != nil {
		return err
	}
	if err := s.await(ctx, func() error {
		if err := s.ceph(ctx, &df, "df"); err != nil || df.Stats.Used > df.Stats.Size*90/100 {
			return err
		}
		return fmt.Errorf("ceph reports %+v", df.Stats)
	}); err != nil {
		return err
	}
	if err := s.BackUpData(ctx); err != nil {
		return err
	}
	if err := s.Refused(ctx, []string{"90 % full"}, "backup", "restore", recordsItem, "--replace",
		"--yes"); err != nil {
		return err
	}
	if err := s.StockScript(ctx, `test "$(rbd ls volumes; rbd snap ls volumes/records)" = records`); err != nil {
		return err
	}
	return s.checkSaved(ctx, rbdImage)
}
