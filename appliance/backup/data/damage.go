package data

import (
	"context"
	"errors"
	"fmt"
	"time"

	"roost/appliance/backup/worker"
)

// reportUnlisted reports damage that may hide backups. A restore of the entire site may then have used older ones.
func (r *run) reportUnlisted(ctx context.Context) error {
	switch {
	case r.backups.Incomplete == "":
		return nil
	case r.job.Restore != nil && r.job.Restore.All:
		return r.reportMissing(ctx, "backups", r.backups.Incomplete)
	}
	return r.note(ctx, r.backups.Incomplete)
}

var errNotRepaired = errors.New("no damaged backup was deleted, because a backup of the items that have failed may " +
	"repair theirs; remove the cause, or add them to backup.data.exclude, and repeat the command")

// forgetDamaged deletes the damaged backups if the job asks for that, and names them.
func (r *run) forgetDamaged(ctx context.Context) error {
	if !r.job.ForgetDamaged {
		return nil
	}
	status, err := r.Status(ctx)
	if err != nil {
		return err
	}
	if status.Run != nil && status.Run.Failed > 0 {
		return errNotRepaired
	}
	response, err := r.worker.Call(worker.Request{Forget: true})
	if err != nil {
		return err
	}
	if r.backups.Incomplete != "" {
		if err := r.note(ctx, "the backups that could not be listed were deleted"); err != nil {
			return err
		}
	}
	forgotten := response.Backups.Items
	if err := r.note(ctx, fmt.Sprintf("damaged backups that were deleted: %d", len(forgotten))); err != nil {
		return err
	}
	for i := range forgotten[:min(len(forgotten), maxListed)] {
		b := &forgotten[i]
		if err := r.note(ctx, fmt.Sprintf("%s of %s", itemOf(b), b.Time.Format(time.RFC3339))); err != nil {
			return err
		}
	}
	return nil
}
