package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"roost/appliance/api"
	"roost/appliance/spec"
)

const s3Address, s3Key, s3Secret = "10.77.0.1:9000", "backups", "lab-only"

// BackupTarget returns the settings for the server of [Site.StartS3].
func BackupTarget() *spec.BackupTarget {
	bucket := func(prefix string) *spec.S3Bucket {
		return &spec.S3Bucket{
			Endpoint: "http://" + s3Address, Bucket: "backups", Prefix: prefix, AccessKey: s3Key, Password: s3Secret,
		}
	}
	return &spec.BackupTarget{S3: bucket("site/"), Data: &spec.DataBackup{S3: bucket("data/")}}
}

// StartS3 starts an S3 server outside the site, with the programs of release 1, which needs Ceph.
func (s *Site) StartS3(ctx context.Context) error { return s.startS3(ctx, false) }

// StartLockableS3 is [Site.StartS3] with Object Lock in the bucket backups. The bucket plain has no versioning.
func (s *Site) StartLockableS3(ctx context.Context) error { return s.startS3(ctx, true) }

func (s *Site) startS3(ctx context.Context, lockable bool) error {
	script, err := os.ReadFile(s.Testdata("s3.sh"))
	if err != nil {
		return err
	}
	if err := os.MkdirAll(s.Path("access"), 0o700); err != nil {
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
	cmd.Stdout = log
	cmd.Stderr = log
	if err := s.Lab.Start(cmd); err != nil {
		return err
	}
	s.T.Cleanup(func() { _ = cmd.Wait() }) // the end of the test has killed it
	client, err := s.s3Client()
	if err != nil {
		return err
	}
	err = s.Eventually(ctx, func() error {
		return client.MakeBucket(ctx, "backups", minio.MakeBucketOptions{ObjectLocking: lockable})
	})
	if err != nil || !lockable {
		return err
	}
	return client.MakeBucket(ctx, "plain", minio.MakeBucketOptions{})
}

// DestroyBackups does what it can with the site's own key: it deletes each version, and then overwrites or deletes
// each object. It returns the number of versions whose locks have refused that, and the latest end of one.
func (s *Site) DestroyBackups(ctx context.Context) (locked int, until time.Time, err error) {
	client, err := s.s3Client()
	if err != nil {
		return 0, until, err
	}
	all := slices.Collect(client.ListObjectsIter(ctx, "backups", minio.ListObjectsOptions{
		Recursive: true, WithVersions: true,
	}))
	for i, o := range all {
		if o.Err != nil {
			return 0, until, o.Err
		}
		removal := minio.RemoveObjectOptions{VersionID: o.VersionID, GovernanceBypass: true}
		if client.RemoveObject(ctx, "backups", o.Key, removal) != nil {
			locked++
			_, end, err := client.GetObjectRetention(ctx, "backups", o.Key, o.VersionID)
			if err != nil {
				return 0, until, err
			}
			if end.After(until) {
				until = *end
			}
		}
		_, err = client.PutObject(ctx, "backups", o.Key, strings.NewReader("gone"), 4, minio.PutObjectOptions{})
		if err == nil && i%2 == 0 {
			err = client.RemoveObject(ctx, "backups", o.Key, minio.RemoveObjectOptions{})
		}
		if err != nil {
			return 0, until, err
		}
	}
	return locked, until, nil
}

// WithAsOf adds [Site.BackupsAsOf] to the arguments of a verb that reads backups.
func (s *Site) WithAsOf(args ...string) []string {
	if s.BackupsAsOf.IsZero() {
		return args
	}
	return append(args, "--as-of", s.BackupsAsOf.Format(time.RFC3339Nano))
}

func (s *Site) s3Client() (*minio.Client, error) {
	return minio.New(s3Address, &minio.Options{
		Creds: credentials.NewStaticV4(s3Key, s3Secret, ""), Region: "us-east-1", MaxRetries: 1,
		Transport: &http.Transport{DialContext: s.Dial},
	})
}

// ListTarget returns the name and the time of each object on the server of [Site.StartS3].
func (s *Site) ListTarget(ctx context.Context) (list string, err error) {
	client, err := s.s3Client()
	if err != nil {
		return "", err
	}
	for o := range client.ListObjects(ctx, "backups", minio.ListObjectsOptions{Recursive: true}) {
		list += fmt.Sprintln(o.Key, o.LastModified)
		err = cmp.Or(err, o.Err)
	}
	return list, err
}

// EnableBackups sends the site's backups and those of its data to the server of [Site.StartS3], and waits for a run.
func (s *Site) EnableBackups(ctx context.Context) error {
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) { c.Backup = BackupTarget() }); err != nil {
		return err
	}
	return s.BackUpData(ctx)
}

// SetUpBackups does so with roost backup setup, which writes the recovery kit to a file.
func (s *Site) SetUpBackups(ctx context.Context, kit string) error {
	flags, err := s.S3Flags()
	if err != nil {
		return err
	}
	return s.Roost(ctx, append([]string{"backup", "setup", "s3://backups/sites", "--kit", kit}, flags...)...)
}

// S3Flags returns the flags with which roost backup setup reaches the server of [Site.StartS3].
func (s *Site) S3Flags() ([]string, error) {
	password := s.Path("s3-password")
	if err := os.WriteFile(password, []byte(s3Secret), 0o600); err != nil {
		return nil, err
	}
	return []string{"--endpoint", "http://" + s3Address, "--access-key", s3Key, "--password-file", password}, nil
}

// BackUpData runs a backup of data.
func (s *Site) BackUpData(ctx context.Context) error { return s.Roost(ctx, "backup", "run") }

// CheckUnsaved requires that the last run has reported exactly these items as not saved.
func (s *Site) CheckUnsaved(ctx context.Context, want ...string) error {
	var status api.DataBackupStatus
	if err := s.Query(ctx, &status, "backup", "status"); err != nil {
		return err
	}
	if !slices.EqualFunc(status.Unsaved, want, strings.HasSuffix) {
		return fmt.Errorf("backups do not contain %q, want %q", status.Unsaved, want)
	}
	return nil
}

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
	config, err := json.Marshal(map[string]any{"backup": BackupTarget()})
	if err != nil {
		return err
	}
	if err := os.WriteFile(s.Path("target.yaml"), config, 0o600); err != nil {
		return err
	}
	key := s.Path("site", "root.key")
	return s.Roost(ctx, s.WithAsOf("backup", "export", s.Path("target.yaml"), item, dir, "--root-key", key)...)
}

// DestroyAndReinstall replaces the only host with a blank one. It restores the site with nothing but the target of its
// data and its root key, and starts an empty Ceph.
func (s *Site) DestroyAndReinstall(ctx context.Context) (err error) {
	if err := s.Controller.PowerOff(); err != nil {
		return err
	}
	if err := s.Controller.Remove(); err != nil {
		return err
	}
	s.Controller, err = s.Lab.Add(s.Controller.Spec)
	if err != nil {
		return err
	}
	if err := s.SeedFromTarget(ctx, "--old-host-is-off"); err != nil {
		return err
	}
	if err := s.Refused(ctx, []string{"restored to a new machine"}, "backup", "run"); err != nil {
		return err
	}
	return s.StartEmptyCeph(ctx)
}

// SeedFromTarget installs the first controller from the site's newest backup of data. Flags are for roost pxe serve.
func (s *Site) SeedFromTarget(ctx context.Context, flags ...string) error {
	dir := s.Path("exported")
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if err := s.ExportBackup(ctx, "site/"+SiteName, dir); err != nil {
		return err
	}
	return s.seedController(ctx, advises("roost ceph rebuild"), append(flags, "--restore", dir+"/site.backup")...)
}

// advises demands a host that waits for a command.
func advises(command string) func(*api.Host) error {
	return func(h *api.Host) error {
		if !strings.Contains(h.Reason, command) {
			return fmt.Errorf("it is %s: %s", h.Phase, h.Reason)
		}
		return nil
	}
}

// StartEmptyCeph replaces a cluster that has lost all its disks.
func (s *Site) StartEmptyCeph(ctx context.Context) error {
	start := time.Now()
	if err := s.Roost(ctx, "ceph", "rebuild", "--force"); err != nil {
		return err
	}
	if _, err := s.AwaitHost(ctx, "controller-0", HasReady(start, "ceph")); err != nil {
		return err
	}
	return s.AwaitAlarms(ctx, func(list []api.Alarm) bool { return HasAlarm(list, "data-restore-needed") })
}
