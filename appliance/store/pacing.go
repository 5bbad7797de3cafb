package store

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// etcd limits its Raft log by entries, not by bytes. A member keeps 600 in memory, and loads up to 5,000 at its start.
// Guest values of a megabyte would exceed any memory limit, on all members at once.
//
// A large write is therefore preceded by one no-op entry for each entryBytes. That bounds the log to about 20 MiB in
// memory and 160 MiB at a start.
//
// Rejected: smaller counts, with which a member would need a copy of the database after missing a few small writes.
// Also rejected: EtcdServer.ForceSnapshot, which is safe only in etcd's own goroutine.
const entryBytes = 32 << 10

// The rate of large writes through one gateway is limited, because the leader keeps its entire log while it sends a
// copy of the database to a member, and for 30 seconds more. It also gives the [compactor] time to react.
const (
	guestRate  = 4 << 20  // bytes per second
	guestBurst = 16 << 20 // bytes
)

// pace delays a large write of a guest, and pads the log for it. Small ones, such as renewals of leases, never wait.
func (s *Store) pace(ctx context.Context, limiter *rate.Limiter, request any) error {
	size := 0
	switch request.(type) {
	case *pb.PutRequest, *pb.TxnRequest, *pb.DeleteRangeRequest:
		size = proto.Size(request.(proto.Message))
	}
	if size < entryBytes {
		return nil
	}
	if limiter.WaitN(ctx, size) != nil { // the request would expire first
		return rpctypes.ErrGRPCRequestTooManyRequests
	}
	err := s.padLog(ctx, size)
	if known, ok := err.(rpctypes.EtcdError); ok { // the client would not recognize it without its code
		return status.Error(known.Code(), known.Error())
	}
	return err
}

// padLog appends the no-op entries for a write of size bytes. They are concurrent, and so share their fsyncs.
func (s *Store) padLog(ctx context.Context, size int) error {
	var group errgroup.Group
	for range size / entryBytes {
		group.Go(func() error { return s.proposeNoop(ctx) })
	}
	return group.Wait()
}
