package store

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// TestGatewaysAcrossFailover uses the gateways of both followers as two API servers do, with encrypted values, while
// the leader dies. A watch sees every write once, a lease of before expires, and a compaction reaches both.
func TestGatewaysAcrossFailover(t *testing.T) {
	t.Parallel()
	v := newVotes(t)
	ctx := t.Context()
	var all []*Store
	for _, name := range []string{"a", "b", "c"} {
		config := v.config(t, name)
		config.Unlock = unlocks(name)
		if name == "a" {
			all = append(all, mustOpen(t, config))
		} else {
			all = append(all, join(t, all[0], config))
		}
	}
	t.Cleanup(func() { all[0].Close(); all[1].Close(); all[2].Close() })
	for _, name := range []string{"b", "c"} {
		until(t, func() error { return all[0].Promote(ctx, name) })
	}
	until(t, func() error {
		readers := recipients{"a": turned, "b": turned, "c": turned}
		return all[0].EnableGuestEncryption(ctx, readers, "/kubernetes/")
	})
	writer := guestOf(t, all[1])
	watcher := guestOf(t, all[2])
	create := func(key string, how ...clientv3.OpOption) {
		for {
			within, cancel := context.WithTimeout(ctx, time.Second)
			_, err := writer.Txn(within).If(clientv3.Compare(clientv3.ModRevision(key), "=", 0)).
				Then(clientv3.OpPut(key, "plain", how...)).Commit()
			cancel()
			if err == nil {
				return
			}
			if !errors.Is(err, context.DeadlineExceeded) { // a write that was sent to the dead leader is lost
				t.Fatal(err)
			}
		}
	}
	watch := watcher.Watch(clientv3.WithRequireLeader(ctx), "/kubernetes/", clientv3.WithPrefix(),
		clientv3.WithCreatedNotify())
	<-watch
	lease, err := writer.Grant(ctx, 5)
	if err != nil {
		t.Fatal(err)
	}
	create("/kubernetes/leased", clientv3.WithLease(lease.ID))
	all[0].etcd.Server.HardStop()
	create("/kubernetes/after")

	seen := map[string]int{}
	for seen["DELETE /kubernetes/leased "] == 0 || seen["PUT /kubernetes/after plain"] == 0 {
		response, open := <-watch
		if !open || response.Err() != nil {
			t.Fatalf("the watch ends with %v after %v", response.Err(), seen)
		}
		for _, e := range response.Events {
			seen[mvccpb.Event_EventType_name[int32(e.Type)]+" "+string(e.Kv.Key)+" "+string(e.Kv.Value)]++
		}
	}
	if len(seen) != 3 || seen["PUT /kubernetes/leased plain"] != 1 || seen["PUT /kubernetes/after plain"] != 1 {
		t.Errorf("watched %v", seen)
	}
	stored, err := all[2].client.Get(ctx, "/kubernetes/after")
	if err != nil || !bytes.HasPrefix(stored.Kvs[0].Value, []byte(guestEncrypted)) {
		t.Fatalf("stored %v, %v", stored, err)
	}
	if _, err := all[1].client.Compact(ctx, stored.Header.Revision); err != nil {
		t.Fatal(err)
	}
	_, err = watcher.Get(ctx, "/kubernetes/after", clientv3.WithRev(stored.Header.Revision-1))
	if !errors.Is(err, rpctypes.ErrCompacted) {
		t.Errorf("a read before the compaction: %v", err)
	}
}
