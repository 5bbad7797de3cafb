package store

import (
	"bytes"
	"context"
	"fmt"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// shareKey holds the guest's share in bytes while that is not the default. It is not encrypted, because a witness
// needs it too.
const shareKey = "/roost/share"

// Usage compares the size of the database with the guest's share.
type Usage struct {
	Bytes int64 // bytes in use on this member, including the history and the site's own records
	Share int64 // size above which the guest may not create keys
}

// Limit returns the size that the store is planned for. The part above the guest's limits is reserved for the site.
func (u Usage) Limit() int64 { return u.Share / 5 * 8 }

// Usage returns the usage according to this member's copy. It needs no quorum.
func (s *Store) Usage(ctx context.Context) (Usage, error) {
	share, err := readShare(ctx, s.client)
	if share == 0 {
		share = s.defaultShare
	}
	return Usage{s.bytesInUse(), share}, err
}

func (s *Store) bytesInUse() int64 { return s.etcd.Server.Backend().SizeInUse() }

func readShare(ctx context.Context, kv clientv3.KV, opts ...clientv3.OpOption) (share int64, err error) {
	response, err := kv.Get(ctx, shareKey, append(opts, clientv3.WithSerializable())...)
	if err == nil && len(response.Kvs) > 0 {
		share, err = strconv.ParseInt(string(response.Kvs[0].Value), 10, 64)
	}
	if err != nil {
		return 0, fmt.Errorf("cannot read %s: %w", shareKey, err)
	}
	return share, nil
}

// RaisedShare returns the guest's share in bytes, or 0 if it is the default.
func (tx *Tx) RaisedShare() int64 {
	share, err := readShare(tx.ctx, tx.client, clientv3.WithRev(tx.revision))
	if err != nil {
		tx.fail(err)
	}
	return share
}

// SetRaisedShare sets the guest's share on all members; 0 restores the default. Only later transactions read it.
func (tx *Tx) SetRaisedShare(share int64) {
	tx.writes[shareKey] = nil
	if share != 0 {
		tx.writes[shareKey] = strconv.AppendInt(nil, share, 10)
	}
}

// BytesInUse returns [Usage.Bytes]. That is the present value, not the one at the transaction's revision.
func (tx *Tx) BytesInUse() int64 { return tx.bytesInUse() }

// admit rejects a write that exceeds the guest's share. Reads and deletes always pass. Updates may exceed it by a
// quarter, because cleaning up needs them: Kubernetes marks an object before it deletes it, and renews its leases.
func (s *Store) admit(ctx context.Context, request any) error {
	creates, changes := puts(request)
	if !creates && !changes {
		return nil
	}
	u, err := s.Usage(ctx)
	if err == nil && (creates && u.Bytes > u.Share || u.Bytes > u.Share/4*5) {
		return rpctypes.ErrGRPCNoSpace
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
				creates = creates || !known
				changes = changes || known
			}
			if inner := op.GetRequestTxn(); inner != nil {
				c, d := puts(inner)
				creates = creates || c
				changes = changes || d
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
