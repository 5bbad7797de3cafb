package store

import (
	"errors"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// TestFullStoreGetsAnEpoch: the store runs full, and its controller ends before it has made room.
func TestFullStoreGetsAnEpoch(t *testing.T) {
	config := Config{Dir: t.TempDir(), Name: "a", Host: "a", Quota: 8 << 20}
	s := mustOpen(t, config)
	var err error
	for n := 0; n < 100 && err == nil; n++ {
		_, err = s.client.Put(t.Context(), "/filler", strings.Repeat("x", 1<<20))
		s.etcd.Server.Backend().ForceCommit()
	}
	s.Close()
	if !errors.Is(err, rpctypes.ErrNoSpace) {
		t.Fatalf("the store does not run full: %v", err)
	}
	s = mustOpen(t, config)
	defer s.Close()
	put(t, s, "after")
}
