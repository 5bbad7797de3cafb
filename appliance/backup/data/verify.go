package data

import (
	"context"
	"errors"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/store"
)

// verify verifies the backup of the job, a sample, or the newest backup of each item.
func (r *run) verify(ctx context.Context) error {
	wanted := r.newest()
	if r.job.Backup != "" {
		b, err := r.backups.Find(r.job.Backup)
		if err != nil {
			return err
		}
		wanted = []*api.DataBackup{b}
	} else if r.job.Sample {
		wanted = sample(wanted, r.job)
	}
	slices.SortFunc(wanted, func(a, b *api.DataBackup) int { return strings.Compare(itemOf(a).key(), itemOf(b).key()) })
	for _, b := range wanted {
		key := itemOf(b).key()
		if key <= r.job.Checked {
			continue
		}
		err := r.attempt(ctx, "verifying", itemOf(b).String(), func() error { return r.verifyBackup(b) })
		if err != nil {
			return err
		}
		err = r.update(ctx, func(_ *store.Tx, _ *api.DataBackupStatus, job *api.BackupJob) { job.Checked = key })
		if err != nil {
			return err
		}
	}
	if r.job.Backup == "" && r.backups.Incomplete != "" {
		return errors.New("the newest backups may not have been verified, because some cannot be listed")
	}
	return nil
}

// sample returns the backups for a weekly test: those of the site, and of the next item in turn that still exists.
func sample(newest []*api.DataBackup, job api.BackupJob) (out []*api.DataBackup) {
	var current []*api.DataBackup
	for _, b := range newest {
		if slices.Contains(b.Files, siteFile) {
			out = append(out, b)
		} else if job.Started.Sub(b.Time) < testInterval {
			current = append(current, b)
		}
	}
	if len(current) > 0 {
		out = append(out, current[int(job.Started.UnixNano()/int64(testInterval))%len(current)])
	}
	return out
}

// verifyBackup authenticates all content, and compares each disk with its snapshot if Ceph still has that.
func (r *run) verifyBackup(b *api.DataBackup) error {
	if _, err := r.worker.Call(worker.Request{Verify: b.ID}); err != nil || r.site.Ceph == nil {
		return err
	}
	images, err := r.savedImages(b)
	for disk, saved := range images {
		if err == nil {
			_, err = r.worker.Call(worker.Request{Compare: &worker.Part{Backup: b.ID, Name: disk, Image: saved.Image}})
		}
	}
	return err
}
