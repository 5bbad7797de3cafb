package store

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// cache holds decoded objects and entire tables for [Table.Scan].
type cache struct {
	digests sync.Map                      // results of [DigestAlarms], by the type of the digest
	running atomic.Pointer[runningCommit] // latest commit; nil before the first

	mu     sync.Mutex // guards the fields below
	kinds  map[string]map[string]decoded
	last   map[string]string       // greatest ID seen, by kind
	tables map[string]*cachedTable // tables by kind
}

type decoded struct {
	revision int64
	object   any
}

// decodedAt returns the object that was decoded from a revision of a record, or nil.
func (c *cache) decodedAt(kind, id string, revision int64) any {
	c.mu.Lock()
	defer c.mu.Unlock()
	if entry := c.kinds[kind][id]; entry.revision == revision {
		return entry.object
	}
	return nil
}

// Scan returns all objects ordered by ID, like List, but does not decode unchanged objects again. The objects are
// shared and must not be modified, not even in part; use Get for an object that is to be changed. Scan is for frequent
// passes over many objects: a thousand hosts cost a millisecond.
//
// On the active controller, which makes all changes, Scan is served from the table cache. For a table without parts
// whose objects contain their IDs, it returns the same slice until the table changes. A transaction reads a table from
// etcd at most once, whatever is committed meanwhile.
func (t Table[T]) Scan(tx *Tx) []*T {
	if tx.hasWritten(t.kind) {
		return t.withWrites(tx)
	}
	return t.committed(tx)
}

// withWrites is Scan for a transaction that has written to the table. It decodes only the written objects.
func (t Table[T]) withWrites(tx *Tx) (items []*T) {
	if t.parts != nil {
		return t.List(tx)
	}
	t.committed(tx) // keeps the table for the calls below
	for _, id := range t.IDs(tx) {
		if object := t.Peek(tx, id); object != nil {
			items = append(items, object)
		}
	}
	return items
}

// committed is like Scan, but ignores the writes of tx.
func (t Table[T]) committed(tx *Tx) []*T {
	var items []*T
	if content, ok := t.content(tx); ok && !t.hasWrittenParts(tx) {
		items = content.items.([]*T)
	} else {
		items = t.load(tx)
	}
	if t.parts != nil || t.identify == nil {
		return slices.Clone(items) // callers sort and filter these in place
	}
	return items
}

// load reads a table from etcd, and caches it.
func (t Table[T]) load(tx *Tx) []*T {
	response, err := tx.client.Get(tx.ctx, t.key(""), clientv3.WithPrefix(), clientv3.WithRev(tx.revision),
		clientv3.WithSerializable())
	if err != nil {
		tx.fail(fmt.Errorf("cannot list %ss: %w", t.kind, err))
		return nil
	}
	items := t.cached(tx, response.Kvs)
	if t.parts != nil {
		items = t.parts.refresh(tx, items, true)
	}
	t.fillCache(tx, response.Kvs, items)
	return items
}

// cached decodes the records, and reuses objects that are already decoded.
func (t Table[T]) cached(tx *Tx, records []*mvccpb.KeyValue) []*T {
	c := tx.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.kinds == nil {
		c.kinds = map[string]map[string]decoded{}
	}
	known := c.kinds[t.kind]
	size := len(records)
	if table := c.tables[t.kind]; table != nil { // Last passes only one of its records
		size = max(size, len(table.ids))
	}
	if known == nil || len(known) > 2*size {
		known = make(map[string]decoded, len(records)) // evicts deleted objects
		c.kinds[t.kind] = known
	}
	items := make([]*T, 0, len(records))
	for _, kv := range records {
		id := strings.TrimPrefix(string(kv.Key), t.key(""))
		entry, ok := known[id]
		if !ok || entry.revision != kv.ModRevision {
			object := t.decode(tx, id, kv.Value, kv.ModRevision)
			if object == nil { // the transaction has failed
				continue
			}
			if t.parts != nil {
				t.parts.join(tx, object)
			}
			entry = decoded{kv.ModRevision, object}
			known[id] = entry
		}
		items = append(items, entry.object.(*T))
	}
	return items
}

// Last returns the object with the greatest ID, or nil if there is none. The object is shared, as in Scan. Last reads
// only that object and those added since the previous call, however large the table is.
func (t Table[T]) Last(tx *Tx) *T {
	if tx.hasWritten(t.kind) {
		return last(t.List(tx))
	}
	if content, ok := t.content(tx); ok && !t.hasWrittenParts(tx) {
		return last(content.items.([]*T))
	}
	c := tx.cache
	c.mu.Lock()
	from := c.last[t.kind]
	c.mu.Unlock()
	found := t.from(tx, from)
	if len(found) == 0 && from != "" { // it was deleted, or tx reads an older revision
		found = t.from(tx, "")
	}
	if len(found) == 0 {
		return nil
	}
	newest := found[len(found)-1:]
	c.mu.Lock()
	if c.last == nil {
		c.last = map[string]string{}
	}
	c.last[t.kind] = strings.TrimPrefix(string(newest[0].Key), t.key(""))
	c.mu.Unlock()
	items := t.cached(tx, newest)
	if t.parts != nil {
		items = t.parts.refresh(tx, items, true)
	}
	return last(items)
}

func last[T any](items []*T) *T {
	if len(items) == 0 {
		return nil
	}
	return items[len(items)-1]
}

// from reads the records whose IDs are at least id.
func (t Table[T]) from(tx *Tx, id string) []*mvccpb.KeyValue {
	response, err := tx.client.Get(
		tx.ctx,
		t.key(id),
		clientv3.WithRange(clientv3.GetPrefixRangeEnd(t.key(""))),
		clientv3.WithRev(tx.revision),
		clientv3.WithSerializable(),
	)
	if err != nil {
		tx.fail(fmt.Errorf("cannot list %ss: %w", t.kind, err))
		return nil
	}
	return response.Kvs
}
