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

// Parts of the quota, in percent, above which a guest of the store may not put more. The rest is the site's own: a
// full store takes no write of anybody's. What a guest has it may change for longer, for it takes changes to tidy up:
// Kubernetes marks an object before it deletes it, and its own parts renew their leases.
const (
	guestCreates = 60
	guestChanges = 75
)

// budget holds the guests of a store to their part of it.
type budget struct {
	store *Store
	quota int64

	mu   sync.Mutex // guards tidy
	tidy time.Time  // when the history was last given up for a guest
}

// admit refuses a request that puts more than there is room for. Whatever reads or deletes passes.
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
	if err := b.giveUpHistory(ctx); err != nil {
		return err
	}
	if used() <= limit {
		return nil
	}
	return rpctypes.ErrGRPCNoSpace
}

// giveUpHistory makes room, at most once in a while.
func (b *budget) giveUpHistory(ctx context.Context) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.tidy.IsZero() && time.Since(b.tidy) < fullPause {
		return nil
	}
	b.tidy = time.Now()
	b.store.log.Warn(
		"a guest of the store has used up its part; the history is given up",
		"bytes",
		b.quota*guestCreates/100,
	)
	answer, err := b.store.client.Get(ctx, guard)
	if err != nil {
		return err
	}
	_, err = b.store.client.Compact(ctx, answer.Header.Revision, clientv3.WithCompactPhysical())
	if errors.Is(err, rpctypes.ErrCompacted) {
		return nil
	}
	return err
}

// puts reports whether a request puts a key that may be new, and whether it changes one that it knows to be there.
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

// expects reports whether a transaction compares the revision of a key with one that it has read.
func expects(compare []*pb.Compare, key []byte) bool {
	for _, c := range compare {
		if c.Target == pb.Compare_MOD && c.Result == pb.Compare_EQUAL && c.GetModRevision() > 0 &&
			bytes.Equal(c.Key, key) {
			return true
		}
	}
	return false
}
