package store

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// guestOf serves a gateway of a store until the test ends, and returns its client.
func guestOf(t *testing.T, s *Store) *clientv3.Client {
	t.Helper()
	pool, pair := gatewayKeys(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: pool, NextProtos: []string{"h2"}}
	ended := make(chan error)
	gateway := Gateway{Prefix: "/kubernetes/", CompactionKey: "compact_rev_key", TLS: config}
	go func() { ended <- s.Serve(t.Context(), listener, gateway) }()
	t.Cleanup(func() { <-ended })
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{"https://" + listener.Addr().String()}, TLS: config})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// TestWitnessCannotReadGuest encrypts the guest of a site whose records are encrypted already, while the guest writes
// through a learner. A witness that joins gets no value that was ever written, and the guest notices no difference.
func TestWitnessCannotReadGuest(t *testing.T) {
	t.Parallel()
	v := newVotes(t)
	ctx := t.Context()
	readers := recipients{"a": turned, "b": turned}
	configs := []Config{v.config(t, "a"), v.config(t, "b"), v.config(t, "w")}
	configs[0].Unlock = unlocks("a")
	configs[1].Unlock = unlocks("b")
	configs[2].Host = ""
	configs[2].URL = ""
	configs[2].Witness = true
	a := mustOpen(t, configs[0])
	b := join(t, a, configs[1])
	t.Cleanup(func() { b.Close(); a.Close() })
	guest := guestOf(t, b)
	until(t, func() error { return a.EnableEncryption(ctx, readers) })
	put := func(key, value string, how ...clientv3.OpOption) {
		answer, err := guest.Txn(ctx).Then(clientv3.OpPut("/kubernetes/"+key, value, how...)).Commit()
		if err != nil || !answer.Succeeded || answer.Header.Revision == 0 {
			t.Errorf("put %s: %v, %v", key, answer, err)
		}
	}
	lease, err := guest.Grant(ctx, 3600)
	if err != nil {
		t.Fatal(err)
	}
	put("event", "hunter-1", clientv3.WithLease(lease.ID))
	put("pod", "hunter-2")
	put("pod", "hunter-3")
	sealing, sealed := context.WithCancel(ctx)
	wrote := make(chan struct{})
	go func() {
		defer close(wrote)
		for i := 0; i < 200 && sealing.Err() == nil; i++ {
			put(fmt.Sprint("busy/", i), "hunter-4")
		}
	}()
	until(t, func() error {
		return a.EnableGuestEncryption(ctx, readers, "/kubernetes/")
	})
	sealed()
	<-wrote
	w := join(t, a, configs[2])
	var audited []string
	err = a.View(ctx, func(tx *Tx) error {
		for _, r := range Records().List(tx) {
			audited = append(audited, r.Action)
		}
		return nil
	})
	if err != nil || !slices.Equal(audited, []string{"encrypt records", "encrypt objects of Kubernetes"}) {
		t.Errorf("audited %q, %v", audited, err)
	}

	list, err := guest.Get(ctx, "/kubernetes/event")
	if err != nil || string(list.Kvs[0].Value) != "hunter-1" || list.Kvs[0].Lease != int64(lease.ID) {
		t.Fatalf("read %v, %v", list, err)
	}
	watch := guest.Watch(ctx, "/kubernetes/pod", clientv3.WithPrevKV(), clientv3.WithRev(list.Header.Revision+1))
	put("pod", "hunter-5")
	if e := (<-watch).Events[0]; string(e.Kv.Value) != "hunter-5" || string(e.PrevKv.Value) != "hunter-3" {
		t.Errorf("watched %v", e)
	}
	stream, err := pb.NewKVClient(guest.ActiveConnection()).RangeStream(ctx,
		&pb.RangeRequest{Key: []byte("/kubernetes/pod")})
	if err != nil {
		t.Fatal(err)
	}
	if part, err := stream.Recv(); err != nil || string(part.RangeResponse.Kvs[0].Value) != "hunter-5" {
		t.Errorf("streamed, as an API server fills its caches: %v, %v", part, err)
	}
	conflict, err := guest.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision("/kubernetes/pod"), "=", 0)).
		Else(clientv3.OpGet("/kubernetes/pod")).Commit()
	if err != nil || string(conflict.Responses[0].GetResponseRange().Kvs[0].Value) != "hunter-5" {
		t.Errorf("after a conflict: %v, %v", conflict, err)
	}
	if got, err := w.vault.kv.Get(ctx, "/kubernetes/pod"); err != nil || len(got.Kvs) != 1 {
		t.Fatalf("the witness has no copy: %v", err)
	}
	w.Close()
	if files := contains(t, configs[2].Dir, "hunter-"); len(files) > 0 {
		t.Errorf("the witness can read %q", files)
	}
}
