package store

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// TestGuestLeavesRoom has Kubernetes fill its part with live data: it is refused more, can still change, read and
// delete what it has, and the site writes on. A larger share takes effect at once.
func TestGuestLeavesRoom(t *testing.T) {
	s, address, config := openGatewayOf(t, Config{Name: "one", Quota: 64 << 20})
	guest, err := clientv3.New(clientv3.Config{Endpoints: []string{address}, TLS: config})
	if err != nil {
		t.Fatal(err)
	}
	defer guest.Close()
	key := func(i int) string { return fmt.Sprint("/kubernetes/configmaps/", i) }
	text := strings.Repeat("x", 64<<10)
	n := 0
	for ; n < 1024 && err == nil; n++ {
		_, err = guest.Put(t.Context(), key(n), text)
	}
	if !errors.Is(err, rpctypes.ErrNoSpace) || n < 500 || n > 760 {
		t.Fatalf("after %d puts of 64 KiB, of 1024 that the quota has room for: %v", n, err)
	}
	put(t, s, "a")
	read, err := guest.Get(t.Context(), key(0))
	if err != nil || len(read.Kvs) != 1 {
		t.Fatalf("reading: %v", err)
	}
	changed, err := guest.Txn(t.Context()).
		If(clientv3.Compare(clientv3.ModRevision(key(0)), "=", read.Kvs[0].ModRevision)).
		Then(clientv3.OpPut(key(0), "marked as deleted")).
		Commit()
	if err != nil || !changed.Succeeded {
		t.Fatalf("changing: %v", err)
	}
	for i := range 3 {
		if _, err := guest.Delete(t.Context(), key(i)); err != nil {
			t.Fatalf("deleting: %v", err)
		}
	}
	put(t, s, "b")
	if _, err := s.Update(t.Context(), func(tx *Tx) error { tx.SetRaisedShare(50 << 20); return nil }); err != nil {
		t.Fatal(err)
	}
	if _, err := guest.Put(t.Context(), key(n), text); err != nil {
		t.Fatalf("creating with a larger share: %v", err)
	}
}
