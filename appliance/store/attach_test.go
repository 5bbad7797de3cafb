package store_test

import (
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"roost/appliance/api"
	"roost/appliance/store"
)

func TestCloseDuringTransaction(t *testing.T) {
	s := open(t, t.TempDir())
	put(t, s, api.Host{ID: "a", Name: "one"})
	err := s.View(t.Context(), func(tx *store.Tx) error {
		s.Close()
		store.Fences().List(tx)
		return nil
	})
	if !errors.Is(err, rpctypes.ErrStopped) {
		t.Errorf("a read after the store has closed: got %v, want %v", err, rpctypes.ErrStopped)
	}
}
