package fence

import (
	"context"

	"roost/appliance/store"
)

// Restored prepares a restored store. An armed host may have been disarmed since, and a fenced one may have returned.
// merged means that the store has the site's current fences, which remain: without its fence, a frozen host would thaw.
func Restored(ctx context.Context, s *store.Store, merged bool) error {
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
		if !merged {
			store.Fences().Delete(tx, id)
		}
		return nil
	})
}
