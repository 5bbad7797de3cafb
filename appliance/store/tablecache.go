package store

import (
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// maxPending bounds the writes that a cached table collects beyond its own size while no transaction reads it.
const maxPending = 1024

// cachedTable is the content of a table in memory.
//
// It is valid for a transaction that reads the same guard revision. Every transaction rewrites the guard, so a commit
// by another process invalidates it. A commit by this process advances it: see [cache.advance].
type cachedTable struct {
	guard   int64
	ids     []string                // sorted
	items   any                     // []*T, one for each ID; never modified, because readers share it
	parts   []string                // kinds of the table's parts
	pending map[string]pendingWrite // writes by ID; committed, but not yet applied to ids and items
}

type pendingWrite struct {
	value    []byte // nil: deleted
	revision int64
}

// cacheable reports whether tx may read or fill the cache of a table. Parts are joined through tx, so they would
// include its uncommitted writes.
func (t Table[T]) cacheable(tx *Tx) bool {
	return tx.guard > 0 && (t.parts == nil || len(tx.writes) == 0)
}

// cachedTable returns the table at the revision that tx reads, or nil if it is not cached. The caller holds the
// cache's mutex.
func (t Table[T]) cachedTable(tx *Tx) *cachedTable {
	c := tx.cache
	table := c.tables[t.kind]
	if table == nil || table.guard != tx.guard || !t.cacheable(tx) {
		return nil
	}
	if len(table.pending) == 0 {
		return table
	}
	items := slices.Clone(table.items.([]*T))
	for id, write := range table.pending {
		i, exists := slices.BinarySearch(table.ids, id)
		if write.value == nil {
			if exists {
				table.ids = slices.Delete(table.ids, i, i+1)
				items = slices.Delete(items, i, i+1)
			}
			delete(c.kinds[t.kind], id)
			continue
		}
		object := t.decode(tx, id, write.value, write.revision)
		if object == nil { // the transaction has failed
			delete(c.tables, t.kind)
			return nil
		}
		if exists {
			items[i] = object
		} else {
			table.ids = slices.Insert(table.ids, i, id)
			items = slices.Insert(items, i, object)
		}
		c.kinds[t.kind][id] = decoded{write.revision, object}
	}
	table.items = items
	table.pending = map[string]pendingWrite{}
	return table
}

// cachedItems returns the committed objects of a table, if it is cached.
func (t Table[T]) cachedItems(tx *Tx) (items []*T, ok bool) {
	tx.cache.mu.Lock()
	defer tx.cache.mu.Unlock()
	table := t.cachedTable(tx)
	if table == nil {
		return nil, false
	}
	return table.items.([]*T), true
}

// fillCache caches the items that tx has decoded from records, unless a later revision of the table is cached.
func (t Table[T]) fillCache(tx *Tx, records []*mvccpb.KeyValue, items []*T) {
	if !t.cacheable(tx) || tx.err != nil || len(items) != len(records) {
		return
	}
	table := &cachedTable{guard: tx.guard, items: items, pending: map[string]pendingWrite{}}
	if t.parts != nil {
		table.parts = t.parts.kinds
	}
	for _, record := range records {
		table.ids = append(table.ids, strings.TrimPrefix(string(record.Key), t.key("")))
	}
	c := tx.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tables == nil {
		c.tables = map[string]*cachedTable{}
	}
	if old := c.tables[t.kind]; old == nil || old.guard < tx.guard {
		c.tables[t.kind] = table
	}
}

// advance moves the tables that were valid for tx to the revision at which it committed. A table with parts is evicted
// if tx wrote to it, because its objects cannot be rebuilt from one record.
func (c *cache) advance(tx *Tx, revision int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for kind, table := range c.tables {
		if table.guard != tx.guard {
			continue
		}
		table.guard = revision
		evict := false
		for key, value := range tx.writes {
			written, id, _ := strings.Cut(strings.TrimPrefix(key, prefix), "/")
			if written == kind {
				table.pending[id] = pendingWrite{value, revision}
			}
			evict = evict || slices.Contains(table.parts, written)
		}
		if evict || table.parts != nil && len(table.pending) > 0 || len(table.pending) > len(table.ids)+maxPending {
			delete(c.tables, kind)
		}
	}
}

// Peek is like Get, but for read-only use: the object may be shared, as in [Table.Scan]. If Scan has cached the table,
// Peek does not read from etcd.
func (t Table[T]) Peek(tx *Tx, id string) *T {
	if object, ok := t.cachedObject(tx, id); ok {
		return object
	}
	return t.Get(tx, id)
}

func (t Table[T]) cachedObject(tx *Tx, id string) (object *T, ok bool) {
	if len(tx.writes) > 0 {
		return nil, false
	}
	tx.cache.mu.Lock()
	defer tx.cache.mu.Unlock()
	table := t.cachedTable(tx)
	if table == nil {
		return nil, false
	}
	if i, found := slices.BinarySearch(table.ids, id); found {
		object = table.items.([]*T)[i]
	}
	return object, true
}
