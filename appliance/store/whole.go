package store

import (
	"slices"
	"strings"
)

// whole is a table in memory. Each transaction writes the guard, so its revision tells whether the table is still what
// the engine has: what this process commits is added, and after a change by anybody else the table is read again.
type whole struct {
	guard int64              // revision of the guard for which the following holds
	items any                // []*T in the order of ids, which nobody changes
	news  map[string]written // by id; committed since items were made
}

type written struct {
	value    []byte // nil: deleted
	revision int64
}

// remembers reports whether a table is kept in memory: its records are whole objects that know their ids.
func (t Table[T]) remembers(tx *Tx) bool { return t.parts == nil && t.identify != nil && tx.guard > 0 }

// recall returns what tx reads of a table from memory, if that has it.
func (t Table[T]) recall(tx *Tx) (items []*T, known bool) {
	if !t.remembers(tx) {
		return nil, false
	}
	c := tx.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	w := c.whole[t.kind]
	if w == nil || w.guard != tx.guard {
		return nil, false
	}
	items = w.items.([]*T)
	if len(w.news) == 0 {
		return items, true
	}
	items = slices.Clone(items)
	for id, change := range w.news {
		i, there := t.search(items, id)
		if change.value == nil {
			if there {
				items = slices.Delete(items, i, i+1)
			}
			delete(c.kinds[t.kind], id)
			continue
		}
		object := t.decode(tx, id, change.value, change.revision)
		if object == nil {
			return nil, true // it fails the transaction
		}
		if there {
			items[i] = object
		} else {
			items = slices.Insert(items, i, object)
		}
		c.kinds[t.kind][id] = decoded{change.revision, object}
	}
	w.items, w.news = items, map[string]written{}
	return items, true
}

// search returns where an id is among items, or would be.
func (t Table[T]) search(items []*T, id string) (int, bool) {
	return slices.BinarySearchFunc(items, id, func(item *T, id string) int {
		return strings.Compare(t.identify(item), id)
	})
}

// remember keeps a table as tx has read it, unless a later state of it is known.
func (t Table[T]) remember(tx *Tx, items []*T) {
	if !t.remembers(tx) || tx.err != nil {
		return
	}
	c := tx.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.whole == nil {
		c.whole = map[string]*whole{}
	}
	if w := c.whole[t.kind]; w == nil || w.guard < tx.guard {
		c.whole[t.kind] = &whole{guard: tx.guard, items: items, news: map[string]written{}}
	}
}

// follow adds what tx has committed, which is the next state after the one that tx has read.
func (c *cache) follow(tx *Tx, revision int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for kind, s := range c.stills {
		switch {
		case s.guard != tx.guard:
		case s.touchedBy(tx):
			delete(c.stills, kind)
		default:
			s.guard = revision
		}
	}
	for kind, w := range c.whole {
		if w.guard != tx.guard {
			continue
		}
		w.guard = revision
		for key, value := range tx.writes {
			if id, ok := strings.CutPrefix(key, prefix+kind+"/"); ok {
				w.news[id] = written{value, revision}
			}
		}
	}
}
