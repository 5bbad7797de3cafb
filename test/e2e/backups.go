package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"roost/appliance/api"
	"roost/appliance/spec"
)

const s3Address, s3Key, s3Secret = "10.77.0.1:9000", "backups", "lab-only"

func backupTarget() *spec.BackupTarget {
	bucket := func(prefix string) *spec.S3Bucket {
		return &spec.S3Bucket{
			Endpoint: "http://" + s3Address, Bucket: "backups", Prefix: prefix, AccessKey: s3Key, Password: s3Secret,
		}
	}
	return &spec.BackupTarget{S3: bucket("site/"), Data: &spec.DataBackup{S3: bucket("data/")}}
}

// StartS3 starts an S3 server outside the site, with the programs of release 1, which needs Ceph.
func (s *Site) StartS3(ctx context.Context) error {
	script, err := os.ReadFile(s.Testdata("s3.sh"))
	if err = cmp.Or(err, os.MkdirAll(s.Path("access"), 0o700)); err != nil {
		return err
	}
	cmd, err := s.Stock(s.T.Context(), "sh", "-c", string(script), "s3", s3Address, s3Key, s3Secret)
	if err != nil {
		return err
	}
	cmd.Args = append([]string{"unshare", "--pid", "--kill-child"}, cmd.Args[1:]...) // its daemons end with it
	log, err := s.CreateLog("s3")
	if err != nil {
		return err
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	if err := s.Lab.Start(cmd); err != nil {
		return err
	}
	s.T.Cleanup(func() { _ = cmd.Wait() }) // the end of the test has killed it
	client, err := minio.New(s3Address, &minio.Options{
		Creds: credentials.NewStaticV4(s3Key, s3Secret, ""), Region: "us-east-1", MaxRetries: 1,
		Transport: &http.Transport{DialContext: s.Dial},
	})
	if err != nil {
		return err
	}
	return s.Eventually(ctx, func() error { return client.MakeBucket(ctx, "backups", minio.MakeBucketOptions{}) })
}

// EnableBackups sends the site's backups and those of its data to the server of [Site.StartS3], and waits for a run.
func (s *Site) EnableBackups(ctx context.Context) error {
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) { c.Backup = backupTarget() }); err != nil {
		return err
	}
	return s.BackUpData(ctx)
}

// EnableLocalBackups sends backups to a directory in the controller's memory, and waits for a run.
func (s *Site) EnableLocalBackups(ctx context.Context, exclude ...string) error {
	const target = "/var/lib/roost/control/outside"
	if err := s.Script(ctx, s.Controller, "mkdir "+target+"; mount -t tmpfs tmpfs "+target); err != nil {
		return err
	}
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		data := &spec.DataBackup{Directory: target + "/data", Exclude: exclude}
		c.Backup = &spec.BackupTarget{Directory: target, Data: data}
	}); err != nil {
		return err
	}
	return s.BackUpData(ctx)
}

// BackUpData runs a backup of data.
func (s *Site) BackUpData(ctx context.Context) error { return s.Roost(ctx, "backup", "run") }

// NewestBackup returns the newest backup of an item.
func (s *Site) NewestBackup(ctx context.Context, item string) (*api.DataBackup, error) {
	var list api.DataBackups
	if err := s.Query(ctx, &list, "backup", "list", item); err != nil {
		return nil, err
	}
	return list.Find(item)
}

// ExportBackup writes the newest backup of an item to a directory, without the site.
func (s *Site) ExportBackup(ctx context.Context, item, dir string) error {
	config, err := json.Marshal(map[string]any{"backup": backupTarget()})
	if err = cmp.Or(err, os.WriteFile(s.Path("target.yaml"), config, 0o600)); err != nil {
		return err
	}
	return s.Roost(ctx, "backup", "export", s.Path("target.yaml"), item, dir, "--root-key", s.Path("site", "root.key"))
}

// DestroyAndReinstall replaces the only host with a blank one. It restores the site with nothing but the target of its
// data and its root key, and starts an empty Ceph.
func (s *Site) DestroyAndReinstall(ctx context.Context) (err error) {
	if err := errors.Join(s.Controller.PowerOff(), s.Controller.Remove()); err != nil {
		return err
	}
	if s.Controller, err = s.Lab.Add(s.Controller.Spec); err != nil {
		return err
	}
	if err := s.ExportBackup(ctx, "site/"+SiteName, s.Path("exported")); err != nil {
		return err
	}
	start := time.Now()
	withoutCeph := func(h *api.Host) error {
		if !strings.Contains(h.Reason, "roost ceph rebuild") {
			return fmt.Errorf("it is %s: %s", h.Phase, h.Reason)
		}
		return nil
	}
	if err := s.seedController(ctx, withoutCeph, "--restore", s.Path("exported", "site.backup")); err != nil {
		return err
	}
	if err := s.Roost(ctx, "ceph", "rebuild", "--force"); err != nil {
		return err
	}
	if _, err := s.AwaitHost(ctx, "controller-0", Ready(start, "ceph")); err != nil {
		return err
	}
	return s.AwaitAlarms(ctx, func(list []api.Alarm) bool { return HasAlarm(list, "data-restore-needed") })
}
