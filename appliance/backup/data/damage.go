package data

import (
	"context"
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

// forgetDamaged deletes the damaged backups if the job asks for that, and names them.
func (r *run) forgetDamaged(ctx context.Context) error {
	if !r.job.ForgetDamaged {
		return nil
	}
	response, err := r.worker.Call(worker.Request{Forget: true})
	if err != nil {
		return err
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
