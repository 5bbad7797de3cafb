package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/ceph/rbd"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// fetchFiles reads a file of the directory, which is a tree, and of the claim, which is a disk.
func (d *databases) fetchFiles(ctx context.Context) error {
	const content = "sales of Monday"
	const write = "mkdir /var/lib/till/notes; printf '" + content + "' >/var/lib/till/notes/a"
	if err := d.Script(ctx, d.Controller, write); err != nil {
		return err
	}
	_, err := d.Kubectl(ctx, "", "exec", "database-0", "--", "/usr/bin/bash", "-c",
		"printf '"+content+"' >/data/main/a")
	if err != nil {
		return err
	}
	if err := d.BackUpData(ctx); err != nil {
		return err
	}
	var list api.BackupFiles
	if err := d.Query(ctx, &list, "backup", "files", stateItem, "/notes"); err != nil || len(list.Items) != 1 {
		return errors.Join(err, fmt.Errorf("the directory has %+v, want one file", list.Items))
	}
	if err := d.Refused(ctx, []string{"cannot find"}, "backup", "get", stateItem, "/absent", d.Path()); err != nil {
		return err
	}
	d.AllowIdle(10 * time.Minute) // libguestfs is emulated
	for _, c := range []struct{ item, path, to, file string }{
		{stateItem, "notes", "notes", "notes/a"},
		{stateItem, "/notes/a", "one", "one"},
		{podItem, "/main/a", "two", "two"},
	} {
		if err := d.Roost(ctx, "backup", "get", c.item, c.path, d.Path(c.to)); err != nil {
			return err
		}
		if got, err := os.ReadFile(d.Path(c.file)); string(got) != content {
			return errors.Join(err, fmt.Errorf("%s of %s has %q", c.path, c.item, got))
		}
	}
	return nil
}

func (d *databases) setUp(location string, flags ...string) ([]string, error) {
	access, err := d.S3Flags()
	command := []string{"backup", "setup", location, "--yes", "--kit", d.Path("site.kit")}
	return slices.Concat(command, access, flags), err
}

// lock adds Object Lock to the repository, whose objects have none yet.
func (d *databases) lock(ctx context.Context) error {
	plain, _ := d.setUp("s3://plain", "--lock-days", "30")
	locked, err := d.setUp("s3://backups", "--lock-days", "30")
	if err != nil {
		return err
	}
	if err := d.Refused(ctx, []string{"needs versioning"}, plain...); err != nil {
		return err
	}
	if err := d.Roost(ctx, locked...); err != nil {
		return err
	}
	return d.awaitLock(ctx, 30)
}

// awaitLock waits for the run that a new period starts.
func (d *databases) awaitLock(ctx context.Context, days int) error {
	var status api.DataBackupStatus
	err := d.Eventually(ctx, func() error {
		status = api.DataBackupStatus{}
		if err := d.Query(ctx, &status, "backup", "status"); err != nil {
			return err
		}
		if status.Lock == nil || status.Lock.Days != days || status.Run.State == api.Running {
			return fmt.Errorf("the run is at %q", status.Run.Step)
		}
		return nil
	})
	period := time.Duration(days) * 24 * time.Hour
	if err == nil && (status.Run.State != api.Done || time.Until(status.Lock.Until) < period) {
		err = fmt.Errorf("the lock is %+v after the run %+v", status.Lock, status.Run)
	}
	return err
}

// saveFrequently measures the age of the newest backup that can be listed, until three more exist.
func (d *databases) saveFrequently(ctx context.Context) error {
	err := d.Refused(ctx, []string{"does not track"}, "site", "config", "set", "backup.data.every.state=5m")
	if err != nil {
		return err
	}
	if err := d.Roost(ctx, "site", "config", "set", "backup.data.every.claim/default=5m"); err != nil {
		return err
	}
	stop, err := d.load(ctx)
	if err != nil {
		return err
	}
	var oldest time.Duration
	var seen []*api.DataBackup
	err = d.Poll(ctx, 5*time.Second, func() error {
		d.AllowIdle(spec.MinInterval)
		b, err := d.NewestBackup(ctx, podItem)
		if err != nil {
			return err
		}
		if len(seen) > 0 {
			oldest = max(oldest, time.Since(seen[len(seen)-1].Time))
		}
		if len(seen) == 0 || seen[len(seen)-1].ID != b.ID {
			seen = append(seen, b)
		}
		if len(seen) < 4 && oldest < 2*spec.MinInterval {
			return errors.New("the next backup is not due yet")
		}
		return nil
	})
	if err := errors.Join(err, stop()); err != nil {
		return err
	}
	d.Figure("age of the newest backup of a busy database (target 6 min)", oldest.Round(time.Second).String())
	last := seen[len(seen)-1]
	isIncrement := !last.Reread && last.Read > 0 && last.Read <= 40<<20
	if len(seen) < 4 || !isIncrement || last.Consistency != api.ConsistencyFrozen {
		return fmt.Errorf("after %s, the newest backup is %+v, want a recent frozen increment", oldest, last)
	}
	snapshots, err := d.Exec(ctx, d.Controller, "cd /var/lib/roost/kubernetes; "+
		"rbd --conf ceph.conf --id kubernetes --keyring ceph.keyring ls --long kubernetes")
	if err == nil && strings.Count(snapshots, rbd.SnapshotPrefix) > 5 { // one for each of four claims, and one unswept
		err = fmt.Errorf("the snapshots pile up:\n%s", snapshots)
	}
	return err
}

// intrude leaves only bad backups within the reach of the site's key.
func (d *databases) intrude(ctx context.Context) error {
	d.BackupsAsOf = time.Now()
	for item := range d.saved {
		if _, err := d.query(ctx, item, "truncate ledger"); err != nil {
			return err
		}
	}
	if err := d.Roost(ctx, "site", "config", "set", "backup.data.lockDays=31"); err != nil { // it extends all locks
		return err
	}
	if err := d.awaitLock(ctx, 31); err != nil {
		return err
	}
	if err := d.Refused(ctx, []string{"the oldest is of"}, "backup", "list", "--as-of", "2d"); err != nil {
		return err
	}
	locked, until, err := d.DestroyBackups(ctx)
	if err != nil {
		return err
	}
	d.Figure("versions that the site's key cannot delete", fmt.Sprint(locked))
	if days := time.Until(until).Hours() / 24; days < 31 || days > 39 {
		return fmt.Errorf("the longest lock ends in %.1f days", days)
	}
	if d.Roost(ctx, "backup", "list") == nil {
		return errors.New("the present backups can still be listed")
	}
	return d.Roost(ctx, d.WithAsOf("backup", "get", stateItem, "/notes/a", d.Path("earlier"))...)
}

func (d *databases) moveBackups(ctx context.Context) error {
	setUp, err := d.setUp("s3://backups/new")
	if err != nil {
		return err
	}
	if err := d.Roost(ctx, setUp...); err != nil {
		return err
	}
	if err := d.BackUpData(ctx); err != nil {
		return err
	}
	return d.AwaitAlarms(ctx, func(list []api.Alarm) bool {
		return !e2e.HasAlarm(list, "data-backup-failed") && !e2e.HasAlarm(list, "data-backup-lock")
	})
}
