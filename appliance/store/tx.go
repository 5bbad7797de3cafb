package store

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// Tx is a transaction: a fixed revision to read and a set of writes to commit. It sees its own writes. It is valid
// only within the function that received it, and holds that call's context, so the accessors of [Table] take none.
type Tx struct {
	head

	ctx    context.Context
	client *clientv3.Client
	cache  *cache
	now    time.Time
	// now in nanoseconds, but after all earlier transactions, even if the clock was set back
	timestamp int64
	serial    int               // number of IDs that this transaction has generated
	writes    map[string][]byte // nil: delete
	err       error             // first failure of an accessor; fails the transaction
	// Tables that the transaction has read, by kind. The cache's mutex guards them.
	tables map[string]tableContent
	primed map[string]pendingWrite // arguments of [Table.Prime], by key

	encrypted  bool
	bytesInUse func() int64
}

// head identifies the state of the store that a transaction reads.
type head struct {
	revision int64
	guard    int64 // revision of the previous transaction
	before   int64 // timestamp of the previous transaction
}

// Revision returns the revision the transaction reads.
func (tx *Tx) Revision() int64 { return tx.revision }

// Encrypted reports whether the site's records are encrypted. The result is
// reliable only on the active controller.
func (tx *Tx) Encrypted() bool { return tx.encrypted }

// Changed reports whether the transaction has something to commit.
func (tx *Tx) Changed() bool { return len(tx.writes) > 0 }

// hasWritten reports whether the transaction writes or deletes a record of a kind.
func (tx *Tx) hasWritten(kind string) bool {
	start := prefix + kind + "/"
	for key := range tx.writes {
		if strings.HasPrefix(key, start) {
			return true
		}
	}
	return false
}

// Now returns the time of the transaction, the same at every call.
func (tx *Tx) Now() time.Time { return tx.now }

// NextID returns an ID that sorts after those of earlier transactions. It consists of the timestamp and a serial
// number.
func (tx *Tx) NextID() string {
	tx.serial++
	return fmt.Sprintf("%016x%02x", tx.timestamp, tx.serial)
}

func (tx *Tx) fail(err error) {
	if tx.err == nil {
		tx.err = err
	}
}

// run calls f. An accessor's failure takes precedence over f's result, because f has mistaken an unreadable record for
// a missing one.
func (tx *Tx) run(f func(tx *Tx) error) error {
	err := f(tx)
	return cmp.Or(tx.err, err)
}

func (tx *Tx) operations() []clientv3.Op {
	keys := make([]string, 0, len(tx.writes))
	for key := range tx.writes {
		keys = append(keys, key)
	}
	sort.Strings(keys)
	operations := make([]clientv3.Op, 0, len(keys))
	for _, key := range keys {
		if value := tx.writes[key]; value != nil {
			operations = append(operations, clientv3.OpPut(key, string(value)))
		} else {
			operations = append(operations, clientv3.OpDelete(key))
		}
	}
	return operations
}

// Table is one kind of object in the store, by id.
type Table[T any] struct {
	kind     string
	identify func(*T) string
	stamp    func(*T, int64) // sets the object's revision; nil if it has no such field
	compact  func(*T)        // makes a decoded object smaller; may be nil
	parts    *parts[T]       // nil: the record is the complete object
}

// Hosts holds the machines of the site.
func Hosts() Table[api.Host] {
	return Table[api.Host]{kind: "host", identify: func(h *api.Host) string { return h.ID },
		stamp: func(h *api.Host, r int64) { h.Revision = r }, parts: hostParts()}
}

// Updates holds the current and past rollouts. Their IDs sort by time.
func Updates() Table[api.Update] {
	return Table[api.Update]{kind: "update", identify: func(u *api.Update) string { return u.ID },
		stamp: func(u *api.Update, r int64) { u.Revision = r }}
}

// Sites holds one object, named "site".
func Sites() Table[api.Site] {
	return Table[api.Site]{kind: "site", identify: func(*api.Site) string { return "site" },
		stamp: func(s *api.Site, r int64) { s.Revision = r }}
}

// Operators holds details of operators other than name and role, by the hex digits of their fingerprint. The site
// record is the authoritative list of operators.
func Operators() Table[api.Operator] {
	return Table[api.Operator]{kind: "operator", identify: func(o *api.Operator) string { return o.Fingerprint.Hex() }}
}

// TableOf returns the table of a kind of object that does not contain its own ID, such as a session or the enrollment
// of a host. Such objects are written with [Table.PutAs].
func TableOf[T any](kind string) Table[T] {
	return Table[T]{kind: kind}
}

// Inventories holds the hardware of hosts, by host id.
func Inventories() Table[api.Inventory] { return TableOf[api.Inventory]("inventory") }

// Votes holds the cluster memberships of controllers and witnesses, by host ID. It is empty if the site has always had
// one controller.
func Votes() Table[api.Member] { return TableOf[api.Member]("vote") }

// Configs holds the desired configurations of hosts, by host ID.
func Configs() Table[spec.Config] {
	return Table[spec.Config]{kind: "config", stamp: func(c *spec.Config, r int64) { c.Revision = r }}
}

// SiteRevisions holds the revisions of the site's configuration. Their IDs sort by revision, and the last one is
// current. The table is empty until an operator first changes the configuration.
func SiteRevisions() Table[spec.SiteRevision] {
	return Table[spec.SiteRevision]{
		kind: "siteconfig", identify: func(r *spec.SiteRevision) string { return spec.RevisionID(r.Revision) },
	}
}

// Differences holds each host's overrides of the site's configuration, by host ID.
func Differences() Table[spec.Difference] { return TableOf[spec.Difference]("difference") }

func (t Table[T]) key(id string) string { return prefix + t.kind + "/" + id }

// Get returns the object, or nil when there is none.
func (t Table[T]) Get(tx *Tx, id string) *T {
	if value, written := tx.writes[t.key(id)]; written {
		if value == nil {
			return nil
		}
		return t.withParts(tx, t.decode(tx, id, value, 0))
	}
	record := t.record(tx, id)
	if record == nil {
		return nil
	}
	return t.withParts(tx, t.decode(tx, id, record.Value, record.ModRevision))
}

// record reads one record from etcd. It returns nil if there is none.
func (t Table[T]) record(tx *Tx, id string) *mvccpb.KeyValue {
	response, err := tx.client.Get(tx.ctx, t.key(id), clientv3.WithRev(tx.revision), clientv3.WithSerializable())
	if err != nil {
		tx.fail(fmt.Errorf("cannot read %s %s: %w", t.kind, id, err))
		return nil
	}
	if len(response.Kvs) == 0 {
		return nil
	}
	return response.Kvs[0]
}

// withParts adds an object's separately stored parts.
func (t Table[T]) withParts(tx *Tx, object *T) *T {
	if object == nil || t.parts == nil {
		return object
	}
	t.parts.join(tx, object)
	return t.parts.refresh(tx, []*T{object}, false)[0]
}

// List returns all objects in the order of their ids.
func (t Table[T]) List(tx *Tx) []*T {
	items, _ := t.Page(tx, "", 0)
	return items
}

// Page returns at most limit objects (0: no limit) whose ids sort after after, and the id to continue from if there are
// more.
func (t Table[T]) Page(tx *Tx, after string, limit int) (items []*T, next string) {
	found := map[string]*T{}
	ids := t.stored(tx, after, limit, found)
	for key, value := range tx.writes {
		id, ok := strings.CutPrefix(key, t.key(""))
		if !ok || id <= after {
			continue
		}
		if _, seen := found[id]; !seen {
			ids = append(ids, id)
		}
		found[id] = nil
		if value != nil {
			found[id] = t.decode(tx, id, value, 0)
		}
	}
	slices.Sort(ids)
	more := false
	for _, id := range ids {
		more = limit > 0 && len(items) == limit
		if more {
			break
		}
		if found[id] != nil {
			items = append(items, found[id])
			next = id
		}
	}
	if !more {
		next = ""
	}
	if t.parts != nil {
		for _, item := range items {
			t.parts.join(tx, item)
		}
		items = t.parts.refresh(tx, items, false)
	}
	return items, next
}

// IDs returns the ids of all objects, in order, without reading the objects.
func (t Table[T]) IDs(tx *Tx) (ids []string) {
	start := t.key("")
	for _, id := range t.committedIDs(tx) {
		if _, written := tx.writes[start+id]; !written {
			ids = append(ids, id)
		}
	}
	for key, value := range tx.writes {
		if id, ok := strings.CutPrefix(key, start); ok && value != nil {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// committedIDs is like IDs, but ignores the writes of tx. The result may be shared.
func (t Table[T]) committedIDs(tx *Tx) (ids []string) {
	if content, ok := t.content(tx); ok {
		return content.ids
	}
	response, err := tx.client.Get(
		tx.ctx,
		t.key(""),
		clientv3.WithPrefix(),
		clientv3.WithKeysOnly(),
		clientv3.WithRev(tx.revision),
		clientv3.WithSerializable(),
	)
	if err != nil {
		tx.fail(fmt.Errorf("cannot list %ss: %w", t.kind, err))
		return nil
	}
	for _, kv := range response.Kvs {
		ids = append(ids, strings.TrimPrefix(string(kv.Key), t.key("")))
	}
	return ids
}

// stored reads one page and one more object from etcd into found.
func (t Table[T]) stored(tx *Tx, after string, limit int, found map[string]*T) (ids []string) {
	options := []clientv3.OpOption{
		clientv3.WithRange(clientv3.GetPrefixRangeEnd(t.key(""))), clientv3.WithRev(tx.revision),
		clientv3.WithSerializable(),
	}
	if limit > 0 {
		options = append(options, clientv3.WithLimit(int64(limit)+1))
	}
	from := t.key(after)
	if after != "" {
		from += "\x00"
	}
	response, err := tx.client.Get(tx.ctx, from, options...)
	if err != nil {
		tx.fail(fmt.Errorf("cannot list %ss: %w", t.kind, err))
		return nil
	}
	for _, kv := range response.Kvs {
		id := strings.TrimPrefix(string(kv.Key), t.key(""))
		found[id] = t.decode(tx, id, kv.Value, kv.ModRevision)
		ids = append(ids, id)
	}
	return ids
}

func (t Table[T]) decode(tx *Tx, id string, value []byte, revision int64) *T {
	object := new(T)
	if err := unmarshal(value, object); err != nil {
		tx.fail(fmt.Errorf("cannot read %s %s: %w", t.kind, id, err))
		return nil
	}
	api.AddCodes(object)
	if t.compact != nil {
		t.compact(object)
	}
	if t.stamp != nil {
		t.stamp(object, revision)
	}
	return object
}

// unmarshal decodes a record. It calls a type's own method directly, before which [json.Unmarshal] would scan the
// record twice.
func unmarshal(value []byte, object any) error {
	if own, ok := object.(json.Unmarshaler); ok {
		return own.UnmarshalJSON(value)
	}
	return json.Unmarshal(value, object)
}

// marshal is the inverse of [unmarshal].
func marshal(object any) ([]byte, error) {
	if own, ok := object.(json.Marshaler); ok {
		return own.MarshalJSON()
	}
	var value bytes.Buffer
	encoder := json.NewEncoder(&value)
	encoder.SetEscapeHTML(false) // escaping would make angle brackets six times as long
	err := encoder.Encode(object)
	return bytes.TrimSuffix(value.Bytes(), []byte("\n")), err
}

// Put writes the object at commit.
func (t Table[T]) Put(tx *Tx, object *T) { t.PutAs(tx, t.identify(object), object) }

// PutAs writes the object under the given id at commit.
func (t Table[T]) PutAs(tx *Tx, id string, object *T) {
	if id == "" || strings.Contains(id, "/") {
		tx.fail(fmt.Errorf("cannot write %s: bad id %q", t.kind, id))
		return
	}
	stored := *object
	if t.stamp != nil {
		t.stamp(&stored, 0) // etcd tracks the revision
	}
	if t.parts != nil {
		t.parts.split(tx, id, &stored)
	}
	value, err := marshal(&stored)
	if err != nil {
		tx.fail(fmt.Errorf("cannot write %s %s: %w", t.kind, id, err))
		return
	}
	tx.writes[t.key(id)] = value
}

// Delete removes the object at commit.
func (t Table[T]) Delete(tx *Tx, id string) {
	tx.writes[t.key(id)] = nil
	if t.parts != nil {
		for _, kind := range t.parts.kinds {
			tx.writes[prefix+kind+"/"+id] = nil
		}
	}
}
