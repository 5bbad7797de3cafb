package cluster

import (
	"context"
	"fmt"

	"roost/appliance/api"
	"roost/appliance/spec"
)

const writersClaim = "claim/default/volume-writer-0"

// kernelBackupSteps back up a volume that the kernel has mapped exclusively, while a pod writes to it.
func (s *site) kernelBackupSteps() {
	s.T.Helper()
	s.Step("the kernel refuses a snapshot of its volume to rbd", func(ctx context.Context) error {
		image, err := s.kubectl(ctx, "get", "pvc", "volume-writer-0", "-o", "jsonpath={.spec.volumeName}")
		if err != nil {
			return err
		}
		_, err = s.stock(ctx, "", "rbd", "snap", "create", "kubernetes/"+image+"@refused")
		return s.Refusal(err, "Read-only file system")
	})
	s.Step("an S3 server starts outside the site", s.StartS3)
	s.Step("the first backups start", s.EnableBackups)
	s.Step("the next backup has a clean file system with every record, and its snapshot does not change", s.checkBackup)
}

func (s *site) checkBackup(ctx context.Context) error {
	acknowledged := s.ledger.ofKind(podVolume).acknowledged()
	if err := s.BackUpData(ctx); err != nil {
		return err
	}
	b, err := s.NewestBackup(ctx, writersClaim)
	if err != nil {
		return err
	}
	if err := s.ExportBackup(ctx, writersClaim, s.Path("access", "export")); err != nil {
		return err
	}
	if b.Consistency != api.ConsistencyFrozen {
		return fmt.Errorf("the backup is %+v, want a frozen one", b)
	}
	// Neither program replays the journal.
	stored, err := s.stock(ctx, "", "sh", "-ec",
		"e2fsck -fn export/disk.raw >&2; debugfs -R 'cat /records' export/disk.raw")
	if err != nil {
		return err
	}
	if err := s.compare(savedVolume, acknowledged, stored); err != nil {
		return err
	}
	return s.Roost(ctx, "backup", "verify")
}

// startSlowBackup starts a job that would take ten minutes.
func (s *site) startSlowBackup(ctx context.Context) error {
	_, err := s.stock(ctx, "", "kubectl", "exec", "writer-0", "--",
		"/usr/bin/dd", "if=/dev/urandom", "of=/volume/new", "bs=1M", "count=16")
	if err != nil {
		return err
	}
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) { c.Backup.Data.Limit = "200kbit" }); err != nil {
		return err
	}
	run := s.Command(ctx, "backup", "run")
	if err := s.Lab.Start(run); err != nil {
		return err
	}
	defer func() {
		_ = run.Process.Kill()
		_ = run.Wait()
	}() // the job continues
	return s.awaitJob(ctx, func(job *api.BackupJob) bool { return job.Step == "saving "+writersClaim })
}

func (s *site) completeSlowBackup(ctx context.Context) error {
	var interrupted string
	err := s.awaitJob(ctx, func(job *api.BackupJob) bool { interrupted = job.ID; return job.State == api.Running })
	if err != nil {
		return err
	}
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) { c.Backup.Data.Limit = "" }); err != nil {
		return err
	}
	if err := s.awaitJob(ctx,
		func(job *api.BackupJob) bool { return job.ID == interrupted && job.State == api.Done }); err != nil {
		return err
	}
	return s.Roost(ctx, "backup", "verify")
}

func (s *site) awaitJob(ctx context.Context, want func(*api.BackupJob) bool) error {
	return s.await(ctx, func() error {
		var status api.DataBackupStatus
		err := s.Query(ctx, &status, "backup", "status")
		if err == nil && !want(status.Run) {
			err = fmt.Errorf("the backup is %+v", status.Run)
		}
		return err
	})
}
