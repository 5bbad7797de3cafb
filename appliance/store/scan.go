package store

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// cache keeps decoded objects by key and revision, for [Table.Scan].
type cache struct {
	mu     sync.Mutex // guards the fields below
	kinds  map[string]map[string]decoded
	last   map[string]string // kind: the greatest id that was seen
	whole  map[string]*whole // by kind
	stills map[string]*still // likewise
}

type decoded struct {
	revision int64
	object   any
}

// Scan returns all objects in the order of their ids, as List does, without decoding again what has not changed. The
// objects are shared: they must not be changed, not even in part. What is to be changed is read again with Get. It is
// for looking through many objects often; a thousand hosts cost a millisecond. The active controller, which makes all
// changes, keeps tables in memory: there Scan reads nothing until something in the table changes. Of a table without
// parts whose objects know their ids it returns the same slice until then.
func (t Table[T]) Scan(tx *Tx) []*T {
	for key := range tx.writes {
		if strings.HasPrefix(key, t.key("")) {
			return t.List(tx)
		}
	}
	return t.committed(tx)
}

// committed is Scan without what tx writes.
func (t Table[T]) committed(tx *Tx) []*T {
	if items, known := t.recall(tx); known {
		return items
	}
	if _, items, known := t.recallStill(tx); known {
		return slices.Clone(items)
	}
	answer, err := tx.client.Get(tx.ctx, t.key(""), clientv3.WithPrefix(), clientv3.WithRev(tx.revision),
		clientv3.WithSerializable())
	if err != nil {
		tx.fail(fmt.Errorf("cannot list %ss: %w", t.kind, err))
		return nil
	}
	items := t.cached(tx, answer.Kvs)
	if t.parts != nil {
		items = t.parts.refresh(tx, items, true)
	}
	t.remember(tx, items)
	t.rememberStill(tx, answer.Kvs, items)
	return items
}

// cached decodes those of the records that are not known yet.
func (t Table[T]) cached(tx *Tx, records []*mvccpb.KeyValue) []*T {
	c := tx.decoded
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.kinds == nil {
		c.kinds = map[string]map[string]decoded{}
	}
	known := c.kinds[t.kind]
	if known == nil || len(known) > 2*len(records) {
		known = make(map[string]decoded, len(records)) // forgets what was removed
		c.kinds[t.kind] = known
	}
	items := make([]*T, 0, len(records))
	for _, kv := range records {
		id := strings.TrimPrefix(string(kv.Key), t.key(""))
		entry, ok := known[id]
		if !ok || entry.revision != kv.ModRevision {
			object := t.decode(tx, id, kv.Value, kv.ModRevision)
			if object != nil && t.parts != nil {
				t.parts.join(tx, object)
			}
			entry = decoded{kv.ModRevision, object}
			known[id] = entry
		}
		if object := entry.object.(*T); object != nil {
			items = append(items, object)
		}
	}
	return items
}

// Last returns the object with the greatest id, or nil when there is none. It is shared like those of Scan. It reads
// no more than that object and those that came since the last call, however many there are before it.
func (t Table[T]) Last(tx *Tx) *T {
	for key := range tx.writes {
		if strings.HasPrefix(key, t.key("")) {
			return last(t.List(tx))
		}
	}
	c := tx.decoded
	c.mu.Lock()
	from := c.last[t.kind]
	c.mu.Unlock()
	found := t.from(tx, from)
	if len(found) == 0 && from != "" { // it was removed, or tx reads an older revision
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

// from reads the records whose ids are not before id.
func (t Table[T]) from(tx *Tx, id string) []*mvccpb.KeyValue {
	answer, err := tx.client.Get(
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
	return answer.Kvs
}
