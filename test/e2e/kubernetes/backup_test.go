package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup/statedir"
	"roost/appliance/component/volume/freeze"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/e2e"
	"roost/test/scenario"
)

const (
	psql        = "/usr/lib/postgresql/17/bin/psql"
	podItem     = "claim/default/data-database-0"
	serviceItem = "service/db-0"
	stateItem   = "state/controller-0/var/lib/till"
	notesItem   = "state/controller-0/var/lib/notes" // no recipe declares it
)

// databases has PostgreSQL in a pod, in a service group and in a plain service. In each, a client commits numbered
// rows.
type databases struct {
	*site
	saved map[string]int // by item: rows that were acknowledged before its last backup began
}

// TestBackups backs up three databases under load, restores them in every way, and loses the site.
func TestBackups(t *testing.T) {
	const size = 5 << 30 // sparse
	s := start(t, "kubernetes/backups")
	scenario.UseGuestfish(t)
	d := &databases{s, map[string]int{}}
	objects := &savedObjects{site: s}
	a := &till{site: s}
	s.Build("1", "kubernetes-postgres")
	s.MakeSingle(lab.Spec{Disks: []int64{size}, Memory: 6 << 30}, "--ceph", s.Disk(1), "--ceph-copies", "1",
		"--kubernetes")
	s.BringUp("ceph", "kubernetes")
	s.Step("an S3 server starts outside the site", s.StartLockableS3)
	s.Step("PostgreSQL commits in a pod and in a service group", d.create)
	s.Step("the claim gets annotations and a snapshot, and the registry an image", objects.create)
	s.Step("the first backups start", s.EnableBackups)
	s.Step("they omit nothing, until a directory gets undeclared files", d.writeUndeclared)
	s.Step("the next ones are frozen, and read only the changes", d.backUp)
	s.Step("they equal their snapshots", func(ctx context.Context) error { return s.Roost(ctx, "backup", "verify") })
	s.Step("a freeze ends in time although its process is stopped or killed", d.abandonFreeze)
	s.Step("a claim is restored beside the original, and deleted with its image", d.restoreBeside)
	s.Step("a claim is restored in place, but not while it is in use", d.restoreInPlace)
	s.Step("a directory is restored in place, while its service is stopped", d.restoreDirectory)
	s.Step("pack two versions of an application", a.packVersions)
	s.Step("it is installed", a.install)
	s.Step("it returns to the snapshots of an upgrade", a.restoreSnapshots)
	s.Step("single files come from a directory and from a disk", d.fetchFiles)
	s.Step("the setup locks the backups, but not in a bucket without versioning", d.lock)
	s.Step("a busy database is saved every five minutes", d.saveFrequently)
	s.Step("a last backup", d.backUp)
	s.Step("it reports that directory", func(ctx context.Context) error { return s.CheckUnsaved(ctx, notesItem) })
	s.Step("read all objects and images", objects.read)
	s.Step("an intruder empties the databases, backs that up, and destroys the backups", d.intrude)
	s.Step("the site is destroyed, and installed on a blank host", s.DestroyAndReinstall)
	s.Step("nothing starts without its data, and one command restores every record", d.restoreAll)
	s.Step("the application runs again", a.runsAgain)
	s.Step("all objects and images equal the originals", objects.compare)
	s.Step("once the lost snapshot is deleted, nothing is missing", objects.deleteSnapshot)
	s.Step("backups continue at a new location", d.moveBackups)
}

func (d *databases) query(ctx context.Context, item, sql string) (string, error) {
	if item == podItem {
		return d.queryPod(ctx, "database-0", sql)
	}
	return d.Exec(ctx, d.Controller, psql+` -XAtq -U postgres`+socketOf(item)+` -c "`+sql+`"`)
}

func socketOf(item string) string {
	if item == stateItem {
		return " -h /run/till"
	}
	return ""
}

func (d *databases) queryPod(ctx context.Context, pod, sql string) (string, error) {
	return d.Kubectl(ctx, "", "exec", pod, "--", psql, "-XAtq", "-h", "127.0.0.1", "-U", "postgres", "-c", sql)
}

func (d *databases) create(ctx context.Context) error {
	err := d.Apply(ctx, "database.yaml")
	if err != nil {
		return err
	}
	if err := d.ConfigureService(ctx, "db", spec.Service{Volume: "512MiB"}); err != nil {
		return err
	}
	for _, item := range []string{podItem, serviceItem, stateItem} {
		err := d.Eventually(ctx, func() error {
			_, err := d.query(ctx, item, "create table ledger (n serial, at timestamptz default clock_timestamp())")
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// writeUndeclared writes as a package or a pod with a hostPath volume does. The host reports that within a minute.
func (d *databases) writeUndeclared(ctx context.Context) error {
	if err := d.CheckUnsaved(ctx); err != nil {
		return err
	}
	if err := d.Script(ctx, d.Controller, "mkdir /var/lib/notes; echo monday >/var/lib/notes/week"); err != nil {
		return err
	}
	_, err := d.AwaitHost(ctx, "controller-0", func(h *api.Host) error {
		if !slices.Contains(h.Supports, statedir.UndeclaredFeature+"/var/lib/notes") {
			return errors.New("it has not reported the directory")
		}
		return nil
	})
	return err
}

// load starts the clients, which commit 20 rows a second until stop is called.
func (d *databases) load(ctx context.Context) (stop func() error, err error) {
	const insert = `printf '%s\n' 'insert into ledger default values \watch 0.05' | ` + psql + " -Xq -U postgres"
	_, err = d.Kubectl(ctx, "", "exec", "database-0", "--", "/usr/bin/bash", "-c",
		"("+insert+" -h 127.0.0.1) >/dev/null 2>&1 &")
	for _, item := range []string{serviceItem, stateItem} {
		if err == nil {
			err = d.Script(ctx, d.Controller, `systemd-run --quiet bash -c "`+insert+socketOf(item)+`"`)
		}
	}
	return func() error {
		const end = "select pg_terminate_backend(pid) from pg_stat_activity where query like 'insert%'"
		_, pod := d.query(ctx, podItem, end)
		_, service := d.query(ctx, serviceItem, end)
		_, state := d.query(ctx, stateItem, end)
		return errors.Join(pod, service, state)
	}, err
}

// count returns the number of rows, once the database responds with at least so many.
func (d *databases) count(ctx context.Context, item string, least int) (rows int, err error) {
	err = d.Eventually(ctx, func() error {
		out, err := d.query(ctx, item, "select count(*) from ledger")
		rows, _ = strconv.Atoi(strings.TrimSpace(out))
		if err == nil && rows < least {
			err = fmt.Errorf("%s has %d rows, want %d", item, rows, least)
		}
		return err
	})
	return rows, err
}

func (d *databases) backUp(ctx context.Context) error {
	start := time.Now().UTC().Format(time.RFC3339Nano)
	stop, err := d.load(ctx)
	for _, item := range []string{podItem, serviceItem, stateItem} {
		if err == nil {
			d.saved[item], err = d.count(ctx, item, d.saved[item]+100)
		}
	}
	if err != nil {
		return err
	}
	if err := errors.Join(d.BackUpData(ctx), stop()); err != nil {
		return err
	}
	for item := range d.saved {
		b, err := d.NewestBackup(ctx, item)
		if err != nil {
			return err
		}
		if item != stateItem && (b.Consistency != api.ConsistencyFrozen || b.Read == 0 || b.Read > 40<<20) {
			return fmt.Errorf("the backup is %+v, want a frozen increment", b)
		}
		pause, err := d.query(ctx, item, "select max(pause) from (select at - lag(at) over (order by n) as pause "+
			"from ledger where at > '"+start+"') as pauses")
		if err != nil {
			return err
		}
		d.Figure("longest pause between commits of "+item+" (target 2 s)", strings.TrimSpace(pause))
	}
	return nil
}

// abandonFreeze freezes a volume as the daemon does, and nobody thaws it.
func (d *databases) abandonFreeze(ctx context.Context) error {
	host := freeze.Freezer{Run: func(ctx context.Context, _ []byte, name string, args ...string) ([]byte, error) {
		cmd, err := d.Controller.Command(ctx, append([]string{name}, args...)...)
		if err != nil {
			return nil, err
		}
		return cmd.CombinedOutput()
	}}
	for _, signal := range []string{"STOP", "KILL"} {
		thaw, err := host.Freeze(ctx, spec.ServicePool+"/db-0")
		if err != nil {
			return err
		}
		start := time.Now()
		if err := d.Script(ctx, d.Controller, "systemctl kill --kill-whom=main --signal="+signal+" 'roost-freeze-*'; "+
			"touch /var/lib/postgresql/thawed"); err != nil {
			return err
		}
		d.Figure("a write waits after SIG"+signal+" (target 10 s)", e2e.Since(start))
		if thaw() == nil {
			return errors.New("the early end of the freeze is not reported")
		}
	}
	return nil
}

func (d *databases) restoreBeside(ctx context.Context) error {
	before, err := d.ImageSizes(ctx)
	if err != nil {
		return err
	}
	if err := d.Refused(ctx, []string{"choose another name"}, "backup", "restore", podItem,
		"data-database-0"); err != nil {
		return err
	}
	if err := d.Refused(ctx, []string{"create the namespace"}, "backup", "restore", podItem,
		"absent/copy"); err != nil {
		return err
	}
	if err := d.Roost(ctx, "backup", "restore", podItem, "data-database-1"); err != nil {
		return err
	}
	if err := d.scale(ctx, 2); err != nil {
		return err
	}
	if err := d.checkRows(ctx, podItem, func(sql string) (string, error) {
		return d.queryPod(ctx, "database-1", sql)
	}); err != nil {
		return err
	}
	if err := d.compareClaims(ctx, "data-database-0", "data-database-1"); err != nil {
		return err
	}
	if err := d.BackUpData(ctx); err != nil { // the copy now has the snapshot of a backup
		return err
	}
	if err := d.scale(ctx, 1); err != nil { // the copy now has the snapshot of a backup
		return err
	}
	if _, err := d.Kubectl(ctx, "", "delete", "pvc", "data-database-1", e2e.KubectlTimeout); err != nil {
		return err
	}
	return d.Eventually(ctx, func() error {
		after, err := d.ImageSizes(ctx)
		if err == nil && len(after) != len(before) {
			err = fmt.Errorf("the images have the sizes %v, want %v", after, before)
		}
		return err
	})
}

func (d *databases) scale(ctx context.Context, replicas int) error {
	_, err := d.Kubectl(ctx, "", "scale", "statefulset/database", fmt.Sprint("--replicas=", replicas))
	return err
}

// checkRows waits for a database, which must have every row that was acknowledged before its backup.
func (d *databases) checkRows(ctx context.Context, item string, query func(sql string) (string, error)) error {
	if query == nil {
		query = func(sql string) (string, error) { return d.query(ctx, item, sql) }
	}
	var out string
	if err := d.Eventually(ctx, func() (err error) { out, err = query("select 1"); return err }); err != nil {
		return err
	}
	out, err := query("select count(*) from ledger")
	if rows, _ := strconv.Atoi(strings.TrimSpace(out)); err == nil && rows < d.saved[item] {
		err = fmt.Errorf("%s has %d rows, and %d were acknowledged", item, rows, d.saved[item])
	}
	d.Figure("rows of "+item+": acknowledged before the backup, restored",
		fmt.Sprint(d.saved[item], ", ", strings.TrimSpace(out)))
	return err
}

func (d *databases) restoreInPlace(ctx context.Context) error {
	if _, err := d.query(ctx, podItem, "drop table ledger"); err != nil {
		return err
	}
	restore := []string{"backup", "restore", podItem, "--replace", "--yes"}
	if err := d.Refused(ctx, []string{"stop its pods"}, append(restore, "--dry-run")...); err != nil {
		return err
	}
	if err := d.Refused(ctx, []string{"is in use"}, restore...); err != nil {
		return err
	}
	if err := d.scale(ctx, 0); err != nil {
		return err
	}
	if _, err := d.Kubectl(ctx, "", "wait", "--for=delete", "pod/database-0", e2e.KubectlTimeout); err != nil {
		return err
	}
	// The kubelet detaches the volume after the pod has gone.
	if err := d.Eventually(ctx, func() error {
		return d.Script(ctx, d.Controller, "test -z \"$(ls /run/volumed | grep kubernetes@)\"")
	}); err != nil {
		return err
	}
	if err := d.Roost(ctx, restore...); err != nil {
		return err
	}
	if err := d.scale(ctx, 1); err != nil {
		return err
	}
	if err := d.checkRows(ctx, podItem, nil); err != nil {
		return err
	}
	return d.BackUpData(ctx) // it reads all of the new image
}

func (d *databases) restoreDirectory(ctx context.Context) error {
	_, err := d.query(ctx, stateItem, "drop table ledger")
	if err != nil {
		return err
	}
	if err := d.Roost(ctx, "backup", "restore", stateItem, "--replace", "--yes"); err != nil {
		return err
	}
	return d.checkRows(ctx, stateItem, nil)
}

func (d *databases) restoreAll(ctx context.Context) error {
	start := time.Now()
	if _, err := d.AwaitHost(ctx, "controller-0", e2e.Ready(time.Time{}, "ceph", "kubernetes")); err != nil {
		return err
	}
	for _, item := range []string{podItem, serviceItem} {
		if _, err := d.query(ctx, item, "select 1"); err == nil {
			return fmt.Errorf("%s has started without its data", item)
		}
	}
	if err := d.Refused(ctx, []string{"restore --all"}, "backup", "run"); err != nil {
		return err
	}
	restore := d.WithAsOf("backup", "restore", "--all")
	if err := d.Refused(ctx, []string{"snapshot/default/monday", notesItem}, restore...); err != nil {
		return err
	}
	err := d.checkRows(ctx, serviceItem, nil)
	if err == nil {
		err = d.checkRows(ctx, podItem, nil)
	}
	if err == nil {
		err = d.checkRows(ctx, stateItem, nil)
	}
	d.Figure("from an empty Ceph to all databases", e2e.Since(start))
	cleared := func(list []api.Alarm) bool { return !e2e.HasAlarm(list, "data-restore-needed") }
	if err != nil {
		return err
	}
	return d.AwaitAlarms(ctx, cleared)
}
