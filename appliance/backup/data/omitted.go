package data

import (
	"context"
	"fmt"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// reportOmitted reports the data of a lost site that a restore of all items has not even tried, given the items that
// the site lists. Buckets, images and pools leave no trace when they are lost.
func (r *run) reportOmitted(ctx context.Context, last listing, items []*item) error {
	present := map[string]bool{}
	for _, i := range items {
		present[i.key()] = true
		present[i.String()] = true
	}
	var omitted []api.MissingItem
	saved := r.newestByKey()
	for _, key := range last.keys {
		kind, _, _ := strings.Cut(key, "/")
		if s, known := sourceOf(kind); known && s.listsData && !present[key] && saved[key] == nil {
			omitted = append(omitted, api.MissingItem{Item: key, Reason: "it is lost, and was never saved"})
		}
	}
	for _, b := range r.lastSaved(last) {
		switch i := itemOf(b); {
		case r.excludes(i):
			omitted = append(omitted, api.MissingItem{
				Item: i.String(), Reason: "it is in backup.data.exclude; remove it there, and repeat the restore",
			})
		case last.time.Sub(b.Time) > maxAge:
			text := fmt.Sprintf("the newest backup of %s is from %s", i, b.Time.UTC().Format(time.DateOnly))
			if err := r.note(ctx, text); err != nil {
				return err
			}
		}
	}
	return r.update(ctx, func(_ *store.Tx, status *api.DataBackupStatus, job *api.BackupJob) {
		for _, m := range omitted {
			addMissing(job, m.Item, m.Reason)
		}
		for _, p := range status.UnsavedParts {
			switch {
			case present[p.Item]:
			case strings.HasPrefix(p.Item, spec.DataState+"/"):
				addMissing(job, p.Item, p.Part+" was in no backup, and is lost unless its host has kept its disk")
			default:
				addMissing(job, p.Item, p.Part+" is lost, and was in no backup")
			}
		}
		if len(status.Unsaved) > len(status.UnsavedParts) {
			addMissing(job, "further data", "the last run has counted more data without backups than it lists")
		}
	})
}
