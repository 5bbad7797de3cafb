package store

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3rpc"
	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
)

// Gateway exposes a part of the store to a local program through etcd's own protocol. Its client is Kubernetes, whose
// API server supports no other storage.
//
// It allows reads, writes and watches of the keys below Prefix and of CompactionKey, and leases. It denies everything
// else, including compaction, because the history is shared. It also limits the guest to its share of the store
// (budget.go), and slows down large writes (pacing.go).
//
// Rejected: etcd's own users and roles. They are enabled for all clients at once, including this process, and they do
// not prevent a user from compacting.
type Gateway struct {
	Prefix        string      // ends in a slash
	CompactionKey string      // gets the revision up to which the history is compacted, as a decimal number
	TLS           *tls.Config // authenticates clients

	rate rate.Limit // rate of large writes, for tests; guestRate if zero
}

// Serve serves the gateway on listener until ctx ends. It closes the listener.
func (s *Store) Serve(ctx context.Context, listener net.Listener, g Gateway) error {
	defer background(ctx, func(ctx context.Context) { s.announceCompactions(ctx, g.CompactionKey) })()
	limiter := rate.NewLimiter(cmp.Or(g.rate, guestRate), guestBurst)
	unary := func(ctx context.Context, request any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		if err := s.pace(ctx, limiter, request); err != nil {
			return nil, err
		}
		if err := s.admit(ctx, request); err != nil { // after the wait, during which the store may have grown
			return nil, err
		}
		return next(ctx, request)
	}
	// v3rpc.Server refuses nearly every request on a learner, although a learner forwards writes and linearizable reads
	// to the leader like any follower. The only server of Kubernetes may be a learner.
	engine := s.etcd.Server
	cipher := &guestCipher{vault: s.vault}
	server := grpc.NewServer(
		grpc.Creds(credentials.NewTLS(g.TLS)),
		grpc.ReadBufferSize(0), // TLS has a buffer already, and the API server opens a connection for each resource
		grpc.ChainUnaryInterceptor(s.unaryWithLeader, g.unary, unary, cipher.unary),
		grpc.ChainStreamInterceptor(s.streamWithLeader, g.stream, cipher.stream),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second}), // as etcd does
		grpc.MaxRecvMsgSize(int(engine.Cfg.MaxRequestBytesWithOverhead())),
		grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error { return rpctypes.ErrGRPCPermissionDenied }),
	)
	pb.RegisterKVServer(server, v3rpc.NewQuotaKVServer(engine))
	pb.RegisterWatchServer(server, v3rpc.NewWatchServer(engine))
	pb.RegisterLeaseServer(server, v3rpc.NewQuotaLeaseServer(engine))
	pb.RegisterMaintenanceServer(server, v3rpc.NewMaintenanceServer(engine, nil)) // only Defragment needs a notifier
	stop := context.AfterFunc(ctx, server.Stop)
	defer stop()
	if err := server.Serve(listener); err != nil && !errors.Is(err, grpc.ErrServerStopped) && ctx.Err() == nil {
		return fmt.Errorf("cannot serve %s of the store: %w", g.Prefix, err)
	}
	return nil
}

// requiresLeader reports whether a client wants an error while there is no leader, as the API server's watches do.
func requiresLeader(ctx context.Context) bool {
	return slices.Contains(metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataRequireLeaderKey),
		rpctypes.MetadataHasLeader)
}

func (s *Store) unaryWithLeader(
	ctx context.Context, request any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler,
) (any, error) {
	if requiresLeader(ctx) && s.leader() == 0 {
		return nil, rpctypes.ErrGRPCNoLeader
	}
	return next(ctx, request)
}

// streamWithLeader also ends an open stream once the leader has been lost for a while.
func (s *Store) streamWithLeader(
	server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler,
) error {
	if !requiresLeader(stream.Context()) {
		return next(server, stream)
	}
	if s.leader() == 0 {
		return rpctypes.ErrGRPCNoLeader
	}
	ctx, end := context.WithCancelCause(stream.Context())
	defer end(nil)
	go s.cancelWithoutLeader(ctx, end)
	err := next(server, cancellableStream{stream, ctx})
	if errors.Is(context.Cause(ctx), errWatchNoLeader) {
		return rpctypes.ErrGRPCNoLeader
	}
	return err
}

type cancellableStream struct {
	grpc.ServerStream
	ctx context.Context
}

// Context implements [grpc.ServerStream].
func (s cancellableStream) Context() context.Context { return s.ctx }

// unary denies requests that the gateway does not allow.
func (g Gateway) unary(ctx context.Context, request any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	if !g.admits(request) {
		return nil, rpctypes.ErrGRPCPermissionDenied
	}
	return next(ctx, request)
}

// admits reports whether a request has an allowed type and only touches allowed keys.
func (g Gateway) admits(request any) bool {
	switch r := request.(type) {
	case *pb.RangeRequest:
		return g.inside(r.Key, r.RangeEnd)
	case *pb.PutRequest:
		return g.inside(r.Key, nil)
	case *pb.DeleteRangeRequest:
		return g.inside(r.Key, r.RangeEnd)
	case *pb.TxnRequest:
		return g.admitsTxn(r)
	case *pb.WatchRequest:
		create := r.GetCreateRequest()
		return create == nil || g.inside(create.Key, create.RangeEnd)
	case *pb.LeaseTimeToLiveRequest:
		return !r.Keys // the attached keys may be outside the prefix
	case *pb.LeaseGrantRequest, *pb.LeaseRevokeRequest, *pb.LeaseKeepAliveRequest, *pb.StatusRequest:
		return true
	}
	return false
}

func (g Gateway) admitsTxn(r *pb.TxnRequest) bool {
	for _, c := range r.Compare {
		if !g.inside(c.Key, c.RangeEnd) {
			return false
		}
	}
	for _, op := range append(append([]*pb.RequestOp{}, r.Success...), r.Failure...) {
		var inner any
		switch o := op.Request.(type) {
		case *pb.RequestOp_RequestRange:
			inner = o.RequestRange
		case *pb.RequestOp_RequestPut:
			inner = o.RequestPut
		case *pb.RequestOp_RequestDeleteRange:
			inner = o.RequestDeleteRange
		case *pb.RequestOp_RequestTxn:
			inner = o.RequestTxn
		}
		if !g.admits(inner) {
			return false
		}
	}
	return true
}

// inside reports whether a key, or the range from key to end, is below the prefix. An end of one zero byte means all
// keys.
func (g Gateway) inside(key, end []byte) bool {
	if len(end) == 0 {
		return string(key) == g.CompactionKey || bytes.HasPrefix(key, []byte(g.Prefix))
	}
	// The first key after the prefix range: the trailing slash is incremented.
	past := []byte(g.Prefix)
	past[len(past)-1]++
	return bytes.HasPrefix(key, []byte(g.Prefix)) && !bytes.Equal(end, []byte{0}) && bytes.Compare(end, past) <= 0
}

// stream checks every incoming message of a stream.
func (g Gateway) stream(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	return next(server, &gatewayStream{stream, g})
}

type gatewayStream struct {
	grpc.ServerStream
	gateway Gateway
}

// RecvMsg ends the stream at the first message that the gateway does not allow.
func (s *gatewayStream) RecvMsg(message any) error {
	if err := s.ServerStream.RecvMsg(message); err != nil {
		return err
	}
	if !s.gateway.admits(message) {
		return rpctypes.ErrGRPCPermissionDenied
	}
	return nil
}
