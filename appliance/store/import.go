package store

import (
	"bytes"
	"context"
	"fmt"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"roost/appliance/api"
)

// importPage is the number of records that [Store.Import] reads at once.
const importPage = 1000

// Import copies all records of the given kinds from a transaction of another store, and overwrites those with the same
// ids. Ids that this store generates afterwards sort after the imported ones, whatever the clock reads.
func (s *Store) Import(ctx context.Context, from *Tx, kinds ...string) error {
	for _, kind := range kinds {
		start := prefix + kind + "/"
		end := clientv3.GetPrefixRangeEnd(start)
		for more := true; more; {
			page, err := from.client.Get(ctx, start, clientv3.WithRange(end), clientv3.WithRev(from.revision),
				clientv3.WithSerializable(), clientv3.WithLimit(importPage))
			if err == nil && len(page.Kvs) > 0 {
				start = string(page.Kvs[len(page.Kvs)-1].Key) + "\x00"
				err = s.importRecords(ctx, page.Kvs, start, from.timestamp)
			}
			if err != nil {
				return fmt.Errorf("cannot import records of kind %s: %w", kind, err)
			}
			more = page.More
		}
	}
	return nil
}

// importRecords writes those of the sorted records that differ from the stored ones. All keys are below end.
func (s *Store) importRecords(ctx context.Context, records []*mvccpb.KeyValue, end string, timestamp int64) error {
	stored, err := s.client.Get(ctx, string(records[0].Key), clientv3.WithRange(end))
	if err != nil {
		return err
	}
	have := map[string][]byte{}
	for _, r := range stored.Kvs {
		have[string(r.Key)] = r.Value
	}
	var keys []string
	for _, r := range records {
		if key := string(r.Key); !bytes.Equal(have[key], r.Value) {
			keys = append(keys, key)
			have[key] = r.Value
		}
	}
	return s.Each(ctx, keys, func(tx *Tx, key string) error {
		tx.writes[key] = have[key]
		tx.timestamp = max(tx.timestamp, timestamp)
		return nil
	})
}

// Replace is [Store.Import], but deletes this store's records of these kinds first.
func (s *Store) Replace(ctx context.Context, from *Tx, kinds ...string) error {
	for _, kind := range kinds {
		table := Table[struct{}]{kind: kind}
		var ids []string
		if err := s.View(ctx, func(tx *Tx) error { ids = table.IDs(tx); return nil }); err != nil {
			return err
		}
		if err := s.Each(ctx, ids, func(tx *Tx, id string) error { table.Delete(tx, id); return nil }); err != nil {
			return err
		}
	}
	return s.Import(ctx, from, kinds...)
}

// Copy copies one object from a transaction of another store into tx. If it is absent there, it is deleted.
func (t Table[T]) Copy(tx, from *Tx, id string) {
	if object := t.Get(from, id); object != nil {
		t.PutAs(tx, id, object)
	} else {
		t.Delete(tx, id)
	}
}

// Kinds returns the kinds of the audit log's sections.
func (auditLog) Kinds() (kinds []string) {
	for _, s := range sections() {
		kinds = append(kinds, s.kind)
	}
	return kinds
}

// freezeKey is the context key that exempts an update from [Store.Freeze].
type freezeKey struct{}

// Freeze refuses all updates until thaw is called, except those with the returned context. A restore freezes the store
// that it replaces: a change that was acknowledged meanwhile, such as a revocation, would be lost.
func (s *Store) Freeze(ctx context.Context) (exempt context.Context, thaw func()) {
	add := func(n int) {
		s.mu.Lock() // waits for a commit in progress
		defer s.mu.Unlock()
		s.frozen += n
	}
	add(1)
	return context.WithValue(ctx, freezeKey{}, s), func() { add(-1) }
}

// writable returns an error if the store is frozen for ctx. The caller holds s.mu.
func (s *Store) writable(ctx context.Context) error {
	if s.frozen == 0 || ctx.Value(freezeKey{}) == s {
		return nil
	}
	return &api.Problem{
		Kind: api.Busy, Detail: "cannot change the site: it is being restored from a backup",
		Hint: "try again in a minute",
	}
}
