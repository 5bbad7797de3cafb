package store

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/time/rate"
)

// TestLogIsBoundedInBytes scales the counts of etcd's log by the average size of an entry. TestLargeWrites in
// test/quorum measures the memory of real processes.
func TestLogIsBoundedInBytes(t *testing.T) {
	s, address, config := openGateway(t)
	guest, err := clientv3.New(clientv3.Config{Endpoints: []string{address}, TLS: config})
	if err != nil {
		t.Fatal(err)
	}
	defer guest.Close()
	server := s.etcd.Server
	for _, size := range []uint64{1 << 10, 31 << 10, 63 << 10, 1 << 20} {
		before := server.AppliedIndex()
		// The comparison fails, but the value is in the log nevertheless.
		_, err := guest.Txn(t.Context()).If(clientv3.Compare(clientv3.ModRevision("/kubernetes/a"), "=", 1)).
			Then(clientv3.OpPut("/kubernetes/a", strings.Repeat("x", int(size)))).Commit()
		if err != nil {
			t.Fatal(err)
		}
		put(t, s, "a") // the index of its entry is published after the response, so only that one may be missing
		if loaded := size / (server.AppliedIndex() - before) * server.Cfg.SnapshotCount; loaded > 160<<20 {
			t.Errorf("after writes of %d bytes, a start loads up to %d MiB", size, loaded>>20)
		}
	}
}

func TestOnlyLargeWritesWait(t *testing.T) {
	s, _, _ := openGateway(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	limiter := rate.NewLimiter(1, 100<<10)
	for i, step := range []struct {
		size int
		want error
	}{{64 << 10, nil}, {64 << 10, rpctypes.ErrGRPCRequestTooManyRequests}, {31 << 10, nil}, {31 << 10, nil}} {
		if err := s.pace(ctx, limiter, &pb.PutRequest{Value: make([]byte, step.size)}); !errors.Is(err, step.want) {
			t.Errorf("write %d: got %v, want %v", i, err, step.want)
		}
	}
}
