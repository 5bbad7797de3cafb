package store

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

const (
	// maxPending bounds the writes that a cached table collects beyond its own size while no transaction reads it.
	maxPending = 1024
	// maxPendingParts is that bound for a table with parts, whose changed objects are read from etcd one by one.
	maxPendingParts = 32
	// keptVersions is the number of replaced contents that a table keeps for transactions that are still running.
	keptVersions = 4
	// commitWait limits the wait for a commit of this process that etcd has already applied.
	commitWait = 250 * time.Millisecond
)

// cachedTable is the content of a table in memory.
//
// It follows an unbroken series of commits by this process, up to the guard revision guard: see [cache.advance]. Every
// transaction rewrites the guard, so a commit by another process ends the series. A transaction that reads a revision
// within the series can use the table, even if others have committed since it began.
type cachedTable struct {
	tableVersion
	earlier []tableVersion // oldest first
	guard   int64
	parts   []string                // kinds of the table's parts
	pending map[string]pendingWrite // writes by ID; committed, but not yet applied to ids and items
	changed int64                   // revision of the last write
}

// tableVersion is a content with the guard revisions at which it is valid.
type tableVersion struct {
	tableContent
	since int64
	until int64 // revision of the next write; 0: there is none yet
}

func (v *tableVersion) isValidAt(guard int64) bool {
	return v.since <= guard && (v.until == 0 || guard < v.until)
}

// tableContent is the committed objects of a table at one revision. It is never modified, because readers share it.
type tableContent struct {
	ids   []string // sorted
	items any      // []*T, one for each ID
}

type pendingWrite struct {
	value    []byte // nil: deleted
	revision int64
	object   any // *T that value decodes to, without its revision; nil: not known
}

// Prime tells the cache which object the record that tx has just written decodes to, so that no reader has to decode
// it. Objects can then share large values. The object must never be modified.
func (t Table[T]) Prime(tx *Tx, id string, object *T) {
	if tx.primed == nil {
		tx.primed = map[string]pendingWrite{}
	}
	tx.primed[t.key(id)] = pendingWrite{value: tx.writes[t.key(id)], object: object}
}

// decodePending returns the object of a committed write. It returns nil if that is deleted, or if tx fails.
func (t Table[T]) decodePending(tx *Tx, id string, write pendingWrite) *T {
	if t.parts != nil { // it cannot be rebuilt from one record
		committed := &Tx{ctx: tx.ctx, client: tx.client, cache: tx.cache, head: tx.head}
		object := t.Get(committed, id)
		tx.fail(committed.err)
		return object
	}
	if write.value == nil {
		return nil
	}
	primed, ok := write.object.(*T)
	if !ok {
		return t.decode(tx, id, write.value, write.revision)
	}
	object := *primed
	if t.stamp != nil {
		t.stamp(&object, write.revision)
	}
	return &object
}

// hasWrittenParts reports whether tx has written a part of any object. Parts are joined through tx, so the objects then
// differ from the committed ones.
func (t Table[T]) hasWrittenParts(tx *Tx) bool {
	return t.parts != nil && slices.ContainsFunc(t.parts.kinds, tx.hasWritten)
}

// cachedContent returns the table at the revision that tx reads, if it is cached. The caller holds the cache's mutex.
func (t Table[T]) cachedContent(tx *Tx) (content tableContent, ok bool) {
	table := tx.cache.tables[t.kind]
	if table == nil || table.guard < tx.guard {
		return tableContent{}, false
	}
	if len(table.pending) > 0 && table.changed <= tx.guard {
		t.applyPending(tx, table)
	}
	if table.isValidAt(tx.guard) {
		return table.tableContent, true
	}
	for _, version := range table.earlier {
		if version.isValidAt(tx.guard) {
			return version.tableContent, true
		}
	}
	return tableContent{}, false
}

// applyPending makes a new version of a table from its pending writes, all of which tx sees. It leaves the table as it
// is if tx fails.
func (t Table[T]) applyPending(tx *Tx, table *cachedTable) {
	known := tx.cache.kinds[t.kind]
	ids := slices.Clone(table.ids)
	items := slices.Clone(table.items.([]*T))
	for id, write := range table.pending {
		object := t.decodePending(tx, id, write)
		if tx.err != nil {
			return
		}
		i, exists := slices.BinarySearch(ids, id)
		switch {
		case object == nil && exists:
			ids = slices.Delete(ids, i, i+1)
			items = slices.Delete(items, i, i+1)
		case exists:
			items[i] = object
		case object != nil:
			ids = slices.Insert(ids, i, id)
			items = slices.Insert(items, i, object)
		}
		if object == nil {
			delete(known, id)
		} else if t.parts == nil {
			known[id] = decoded{write.revision, object}
		}
	}
	if len(table.earlier) == keptVersions {
		table.earlier = slices.Delete(table.earlier, 0, 1)
	}
	table.earlier = append(table.earlier, table.tableVersion)
	table.tableVersion = tableVersion{tableContent: tableContent{ids, items}, since: table.changed}
	table.pending = map[string]pendingWrite{}
}

// content returns the committed objects of a table, if they are in memory. The transaction keeps them, because later
// commits may move the cache to a revision that it cannot use.
func (t Table[T]) content(tx *Tx) (content tableContent, ok bool) {
	tx.cache.mu.Lock()
	defer tx.cache.mu.Unlock()
	if kept, ok := tx.tables[t.kind]; ok {
		return kept, true
	}
	content, ok = t.cachedContent(tx)
	if ok {
		tx.keep(t.kind, content)
	}
	return content, ok
}

// keep stores a table for the rest of the transaction. The caller holds the cache's mutex.
func (tx *Tx) keep(kind string, content tableContent) {
	if tx.tables == nil {
		tx.tables = map[string]tableContent{}
	}
	tx.tables[kind] = content
}

// fillCache keeps the items that tx has decoded from records. It also caches them for other transactions, unless a
// later revision of the table is cached.
func (t Table[T]) fillCache(tx *Tx, records []*mvccpb.KeyValue, items []*T) {
	if t.hasWrittenParts(tx) || tx.err != nil || len(items) != len(records) {
		return
	}
	table := &cachedTable{
		tableVersion: tableVersion{tableContent: tableContent{items: items}, since: tx.guard},
		guard:        tx.guard, pending: map[string]pendingWrite{},
	}
	if t.parts != nil {
		table.parts = t.parts.kinds
	}
	for _, record := range records {
		table.ids = append(table.ids, strings.TrimPrefix(string(record.Key), t.key("")))
	}
	c := tx.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	tx.keep(t.kind, table.tableContent)
	if c.tables == nil {
		c.tables = map[string]*cachedTable{}
	}
	if old := c.tables[t.kind]; tx.guard > 0 && (old == nil || old.guard < tx.guard) {
		c.tables[t.kind] = table
	}
}

// advance moves the tables that were current for tx to the revision at which it committed.
func (c *cache) advance(tx *Tx, revision int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for kind, table := range c.tables {
		if table.guard != tx.guard {
			continue
		}
		table.guard = revision
		for key, value := range tx.writes {
			written, id, _ := strings.Cut(strings.TrimPrefix(key, prefix), "/")
			if written != kind && !slices.Contains(table.parts, written) {
				continue
			}
			write := pendingWrite{value: value, revision: revision}
			if primed := tx.primed[key]; bytes.Equal(primed.value, value) { // a later write may have replaced it
				write.object = primed.object
			}
			table.pending[id] = write
			table.until = cmp.Or(table.until, revision)
			table.changed = revision
		}
		if n := len(table.pending); n > len(table.ids)+maxPending || table.parts != nil && n > maxPendingParts {
			delete(c.tables, kind)
		}
	}
}

// runningCommit is a commit of this process that the cache does not have yet.
type runningCommit struct {
	guard int64 // guard revision that its transaction has read
	done  chan struct{}
}

// announce notes that tx is about to commit. The caller calls done after [cache.advance], or after a failure.
func (c *cache) announce(tx *Tx) (done func()) {
	commit := &runningCommit{guard: tx.guard, done: make(chan struct{})}
	c.running.Store(commit)
	return func() { close(commit.done) }
}

// await waits until the cache has the commit that a new transaction reads. etcd shows a commit to readers before it
// responds to the writer, and they would otherwise load every table again.
func (c *cache) await(ctx context.Context, guard int64) {
	commit := c.running.Load()
	if commit == nil || commit.guard >= guard {
		return
	}
	select {
	case <-commit.done:
	case <-ctx.Done():
	case <-time.After(commitWait): // another process has committed, and ours is stuck
	}
}

// Peek is like Get, but for read-only use: the object may be shared, as in [Table.Scan]. If Scan has cached the table,
// Peek does not read from etcd.
func (t Table[T]) Peek(tx *Tx, id string) *T {
	if t.isWritten(tx, id) {
		return t.Get(tx, id)
	}
	if content, ok := t.content(tx); ok {
		if i, found := slices.BinarySearch(content.ids, id); found {
			return content.items.([]*T)[i]
		}
		return nil
	}
	record := t.record(tx, id)
	if record == nil {
		return nil
	}
	if object, ok := tx.cache.decodedAt(t.kind, id, record.ModRevision).(*T); ok && t.parts == nil {
		return object
	}
	return t.withParts(tx, t.decode(tx, id, record.Value, record.ModRevision))
}

// isWritten reports whether tx has written an object, or one of its parts.
func (t Table[T]) isWritten(tx *Tx, id string) bool {
	if len(tx.writes) == 0 {
		return false
	}
	has := func(kind string) bool {
		_, written := tx.writes[prefix+kind+"/"+id]
		return written
	}
	return has(t.kind) || t.parts != nil && slices.ContainsFunc(t.parts.kinds, has)
}
