package store

import (
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// still is a table in memory that [encryptedAt] cannot follow, because its objects have parts or do not know their
// ids. It
// is dropped at the first change, and the next Scan makes another.
type still struct {
	guard int64    // revision of the guard for which the following holds
	kinds []string // of the table and its parts
	ids   []string // in order
	items any      // []*T, one for each id
}

// keepsStill reports whether what tx reads of a table can be a [still].
func (t Table[T]) keepsStill(tx *Tx) bool {
	return !t.remembers(tx) && tx.guard > 0 && len(tx.writes) == 0
}

// recallStill returns a table from memory, if it is there as tx reads it.
func (t Table[T]) recallStill(tx *Tx) (ids []string, items []*T, known bool) {
	if !t.keepsStill(tx) {
		return nil, nil, false
	}
	c := tx.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.stills[t.kind]
	if s == nil || s.guard != tx.guard {
		return nil, nil, false
	}
	return s.ids, s.items.([]*T), true
}

// rememberStill keeps the items that tx has made of records, unless a later state of the table is known.
func (t Table[T]) rememberStill(tx *Tx, records []*mvccpb.KeyValue, items []*T) {
	if !t.keepsStill(tx) || tx.err != nil || len(items) != len(records) {
		return
	}
	made := &still{guard: tx.guard, kinds: []string{t.kind}, items: slices.Clone(items)}
	if t.parts != nil {
		made.kinds = append(made.kinds, t.parts.kinds...)
	}
	for _, record := range records {
		made.ids = append(made.ids, strings.TrimPrefix(string(record.Key), t.key("")))
	}
	c := tx.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stills == nil {
		c.stills = map[string]*still{}
	}
	if s := c.stills[t.kind]; s == nil || s.guard < tx.guard {
		c.stills[t.kind] = made
	}
}

// touchedBy reports whether tx writes to the table.
func (s *still) touchedBy(tx *Tx) bool {
	for key := range tx.writes {
		if kind, _, _ := strings.Cut(strings.TrimPrefix(key, prefix), "/"); slices.Contains(s.kinds, kind) {
			return true
		}
	}
	return false
}

// Peek is Get for a caller that only looks: the object may be shared like those of [Table.Scan]. Of hosts and their
// configurations it reads nothing while the table is as the last Scan found it.
func (t Table[T]) Peek(tx *Tx, id string) *T {
	ids, items, known := t.recallStill(tx)
	if !known {
		return t.Get(tx, id)
	}
	if i, found := slices.BinarySearch(ids, id); found {
		return items[i]
	}
	return nil
}
