package software

import (
	"context"

	"roost/appliance/api"
	"roost/appliance/store"
)

// Restored prepares a restored store. Hosts may have changed their release since the backup, so it withdraws all
// targets and aborts an update that was in progress.
func Restored(ctx context.Context, s *store.Store, by store.Actor) error {
	var update *api.Update
	var hosts []string
	err := s.View(ctx, func(tx *store.Tx) error {
		update = current(tx)
		hosts = store.Hosts().IDs(tx)
		return nil
	})
	if err != nil {
		return err
	}
	if update != nil {
		if _, err := New(Config{Store: s}).Abort(ctx, by, update.ID); err != nil {
			return err
		}
	}
	return s.Each(ctx, hosts, func(tx *store.Tx, id string) error {
		h := store.Hosts().Get(tx, id)
		if h == nil || h.Software.Wanted == nil && h.Software.Rollback == "" && h.Software.Stage == nil {
			return nil
		}
		t := withdrawn(h)
		t.Rollback = ""
		t.Stage = nil
		store.SetTarget(tx, id, t)
		return nil
	})
}
