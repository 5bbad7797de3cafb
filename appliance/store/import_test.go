package store

import (
	"context"
	"testing"

	"roost/appliance/api"
)

func TestFreeze(t *testing.T) {
	s := led(t, t.TempDir())
	defer s.Close()
	write := func(ctx context.Context) error {
		_, err := s.Update(ctx, func(tx *Tx) error { Hosts().Put(tx, &api.Host{ID: "one"}); return nil })
		return err
	}
	exempt, thaw := s.Freeze(t.Context())
	if refused, err := write(t.Context()), write(exempt); !api.Busy.In(refused) || err != nil {
		t.Errorf("while frozen: %v for others, %v for the restore", refused, err)
	}
	thaw()
	if err := write(t.Context()); err != nil {
		t.Error(err)
	}
}
