package fence

import (
	"context"

	"roost/appliance/store"
)

// Restored prepares a restored store. Since the backup, a fenced host may have returned, and an armed one may have
// been disarmed.
func Restored(ctx context.Context, s *store.Store) error {
	var ids []string
	err := s.View(ctx, func(tx *store.Tx) error {
		ids = append(store.Guards().IDs(tx), store.Fences().IDs(tx)...)
		return nil
	})
	if err != nil {
		return err
	}
	return s.Each(ctx, ids, func(tx *store.Tx, id string) error {
		store.Guards().Delete(tx, id)
		store.Fences().Delete(tx, id)
		return nil
	})
}
