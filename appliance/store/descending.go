package store

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"roost/appliance/api"
)

// IDPrefix returns the prefix of the IDs that a transaction at time t generates.
func (tx *Tx) IDPrefix(t time.Time) string { return stamp(t.UnixNano()) }

func stamp(timestamp int64) string { return fmt.Sprintf("%016x", max(0, timestamp)) }

// Before returns at most limit objects, newest first, whose IDs are at least since and less than before. An empty
// before means no upper bound. It is for IDs from [Tx.NextID], and does not see the writes of tx.
//
// etcd serves a descending range by reading and sorting all of it, so Before reads time windows of growing length
// instead.
func (t Table[T]) Before(tx *Tx, before, since string, limit int) (items []*T) {
	end := tx.timestamp
	to := clientv3.GetPrefixRangeEnd(t.key(""))
	if before != "" {
		to = t.key(before)
		if timestamp, err := strconv.ParseInt(before[:min(len(before), 16)], 16, 64); err == nil {
			end = min(end, timestamp)
		}
	}
	for span := int64(time.Minute); ; span = 8 * min(span, math.MaxInt64/16) {
		end = t.narrow(tx, end-span, end, to, limit-len(items))
		from := t.key(max(stamp(end), since))
		response, err := tx.client.Get(tx.ctx, from, clientv3.WithRange(to), clientv3.WithRev(tx.revision),
			clientv3.WithSerializable())
		if err != nil {
			tx.fail(fmt.Errorf("cannot list %ss: %w", t.kind, err))
			return nil
		}
		for _, kv := range slices.Backward(response.Kvs) {
			if len(items) == limit {
				return items
			}
			if item := t.decode(
				tx, strings.TrimPrefix(string(kv.Key), t.key("")), kv.Value, kv.ModRevision,
			); item != nil {
				items = append(items, item)
			}
		}
		if len(items) == limit || end <= 0 || stamp(end) <= since {
			return items
		}
		to = from
	}
}

// narrow returns a start time between early and late such that the range up to the key to holds the newest want
// objects, and not many more. An alarm storm writes thousands of objects a minute, and etcd counts keys much faster
// than it reads them.
func (t Table[T]) narrow(tx *Tx, early, late int64, to string, want int) int64 {
	for try := early; late-early > 1; try = early + (late-early)/2 {
		response, err := tx.client.Get(tx.ctx, t.key(stamp(try)), clientv3.WithRange(to), clientv3.WithRev(tx.revision),
			clientv3.WithSerializable(), clientv3.WithCountOnly())
		switch {
		case err != nil:
			return early // the following read reports the error
		case response.Count < int64(want):
			late = try
		case response.Count > int64(4*want):
			early = try
		default:
			return try
		}
	}
	return early
}

// Before is like [Table.Before].
func (auditLog) Before(tx *Tx, before, since string, limit int) (entries []*api.Record) {
	for _, s := range sections() {
		entries = append(entries, s.Before(tx, before, since, limit)...)
	}
	slices.SortFunc(entries, func(a, b *api.Record) int { return strings.Compare(b.ID, a.ID) })
	return entries[:min(len(entries), limit)]
}
