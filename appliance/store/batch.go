package store

import (
	"context"
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// Limits of one batch of [Store.Each]. etcd rejects requests of more than 1.5 MiB, and by default transactions of more
// than 128 operations. The limits leave a margin, because the last item adds its writes to a nearly full batch.
const (
	batchOperations = 64
	batchBytes      = 256 << 10
)

// Each runs f for every ID, in as few transactions as the writes fit into, so it works for any number of objects. Each
// item is committed atomically. If an item fails, the others are still committed, and the errors are joined. As in
// [Store.Update], f may run again and must have no effect outside tx. Each stops if the store itself fails.
func (s *Store) Each(ctx context.Context, ids []string, f func(tx *Tx, id string) error) error {
	var failures []error
	limit := len(ids)
	for len(ids) > 0 {
		done, itemFailed, err := s.batch(ctx, ids[:min(limit, len(ids))], f)
		switch {
		case err == nil:
			limit = len(ids)
			ids = ids[done:]
		case itemFailed && done > 0: // commit the items before it, then retry it alone
			limit = done
		case itemFailed:
			failures = append(failures, err)
			limit = len(ids)
			ids = ids[1:]
		default:
			return errors.Join(append(failures, err)...)
		}
	}
	return errors.Join(failures...)
}

// batch commits as many of the first IDs as fit. On failure, itemFailed reports whether a single item caused it, and
// done is the number of items that can be committed before that one.
func (s *Store) batch(ctx context.Context, ids []string, f func(*Tx, string) error) (
	done int, itemFailed bool, err error,
) {
	_, err = s.Update(ctx, func(tx *Tx) error {
		done = 0
		itemFailed = false
		for _, id := range ids {
			err := f(tx, id)
			if tx.err != nil {
				return tx.err
			}
			if err != nil {
				itemFailed = true
				return err
			}
			done++
			if operations, bytes := tx.size(); operations >= batchOperations || bytes >= batchBytes {
				return nil
			}
		}
		return nil
	})
	if errors.Is(err, rpctypes.ErrRequestTooLarge) || errors.Is(err, rpctypes.ErrTooManyOps) {
		return done / 2, true, err
	}
	return done, itemFailed, err
}

// size returns the size of the transaction's writes.
func (tx *Tx) size() (operations, bytes int) {
	for key, value := range tx.writes {
		bytes += len(key) + len(value)
	}
	return len(tx.writes), bytes
}
