package store

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Percentages of the quota above which a guest may no longer create or update keys. The rest is reserved for the site,
// because a full store rejects all writes. Updates are allowed for longer, because cleaning up needs them: Kubernetes
// marks an object before it deletes it, and its components renew their leases.
const (
	guestCreates = 60
	guestChanges = 75
)

// budget limits the store's guests to their share of the quota.
type budget struct {
	store *Store
	quota int64

	mu        sync.Mutex // guards compacted
	compacted time.Time  // when the history was last compacted for a guest
}

// admit rejects a write that exceeds the guest's share. Reads and deletes always pass.
func (b *budget) admit(ctx context.Context, request any) error {
	creates, changes := puts(request)
	if !creates && !changes {
		return nil
	}
	limit := b.quota * guestChanges / 100
	if creates {
		limit = b.quota * guestCreates / 100
	}
	used := b.store.etcd.Server.Backend().SizeInUse
	if used() <= limit {
		return nil
	}
	if err := b.compact(ctx); err != nil {
		return err
	}
	if used() <= limit {
		return nil
	}
	return rpctypes.ErrGRPCNoSpace
}

// compact frees space by compacting the history, at most once per compactBackoff.
func (b *budget) compact(ctx context.Context) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.compacted.IsZero() && time.Since(b.compacted) < compactBackoff {
		return nil
	}
	b.compacted = time.Now()
	b.store.log.Warn(
		"a guest has exhausted its share of the store; compacting the history",
		"bytes",
		b.quota*guestCreates/100,
	)
	response, err := b.store.client.Get(ctx, guard)
	if err != nil {
		return err
	}
	_, err = b.store.client.Compact(ctx, response.Header.Revision, clientv3.WithCompactPhysical())
	if errors.Is(err, rpctypes.ErrCompacted) {
		return nil
	}
	return err
}

// puts reports whether a request writes a key that may be new, and whether it updates a key that is known to exist.
func puts(request any) (creates, changes bool) {
	switch r := request.(type) {
	case *pb.PutRequest:
		return true, false
	case *pb.TxnRequest:
		for _, op := range append(append([]*pb.RequestOp{}, r.Success...), r.Failure...) {
			if put := op.GetRequestPut(); put != nil {
				known := expects(r.Compare, put.Key)
				creates, changes = creates || !known, changes || known
			}
			if inner := op.GetRequestTxn(); inner != nil {
				c, d := puts(inner)
				creates, changes = creates || c, changes || d
			}
		}
	}
	return creates, changes
}

// expects reports whether a transaction compares a key's revision with one that it read earlier.
func expects(compare []*pb.Compare, key []byte) bool {
	for _, c := range compare {
		if c.Target == pb.Compare_MOD && c.Result == pb.Compare_EQUAL && c.GetModRevision() > 0 &&
			bytes.Equal(c.Key, key) {
			return true
		}
	}
	return false
}
