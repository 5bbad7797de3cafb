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

// Moment returns how ids begin that a transaction at t makes.
func (tx *Tx) Moment(t time.Time) string { return stamp(t.UnixNano()) }

func stamp(moment int64) string { return fmt.Sprintf("%016x", max(0, moment)) }

// Before returns at most limit objects, the newest first, whose ids sort before before, or all where that is empty, and
// not before since. It is for ids that [Tx.NextID] made, and does not see what tx writes.
//
// The engine answers a descending range by reading and sorting all of it. So this reads spans of time, each longer than
// the one after it.
func (t Table[T]) Before(tx *Tx, before, since string, limit int) (items []*T) {
	end, to := tx.moment, clientv3.GetPrefixRangeEnd(t.key(""))
	if before != "" {
		to = t.key(before)
		if moment, err := strconv.ParseInt(before[:min(len(before), 16)], 16, 64); err == nil {
			end = min(end, moment)
		}
	}
	for span := int64(time.Minute); ; span = 8 * min(span, math.MaxInt64/16) {
		end = t.narrow(tx, end-span, end, to, limit-len(items))
		from := t.key(max(stamp(end), since))
		answer, err := tx.client.Get(tx.ctx, from, clientv3.WithRange(to), clientv3.WithRev(tx.revision),
			clientv3.WithSerializable())
		if err != nil {
			tx.fail(fmt.Errorf("cannot list %ss: %w", t.kind, err))
			return nil
		}
		for _, kv := range slices.Backward(answer.Kvs) {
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

// narrow returns from which moment between early and late to read, up to the key to, for the newest want objects.
// A storm writes thousands in a minute, and the store counts keys much faster than it reads them.
func (t Table[T]) narrow(tx *Tx, early, late int64, to string, want int) int64 {
	for try := early; late-early > 1; try = early + (late-early)/2 {
		answer, err := tx.client.Get(tx.ctx, t.key(stamp(try)), clientv3.WithRange(to), clientv3.WithRev(tx.revision),
			clientv3.WithSerializable(), clientv3.WithCountOnly())
		switch {
		case err != nil:
			return early // the read reports it
		case answer.Count < int64(want):
			late = try
		case answer.Count > int64(4*want):
			early = try
		default:
			return try
		}
	}
	return early
}

// Before is like that of [Table].
func (auditRecord) Before(tx *Tx, before, since string, limit int) (lines []*api.Record) {
	for _, s := range sections() {
		lines = append(lines, s.Before(tx, before, since, limit)...)
	}
	slices.SortFunc(lines, func(a, b *api.Record) int { return strings.Compare(b.ID, a.ID) })
	return lines[:min(len(lines), limit)]
}
