package store

import (
	"context"
	"testing"

	"roost/appliance/api"
)

// Each start of a controller's store claims the next epoch, and the record says who it is.
func TestEpochs(t *testing.T) {
	dir := t.TempDir()
	for epoch := int64(1); epoch <= 2; epoch++ {
		s := led(t, dir)
		ctx, stop := context.WithCancel(t.Context())
		s.Lead(ctx, func(ctx context.Context, active Active) {
			if active.Epoch != epoch || active.Host != "host-a" || active.URL != "https://192.0.2.1:7443" {
				t.Errorf("active controller is %+v, want epoch %d", active, epoch)
			}
			stop()
		})
		put(t, s, "one")
		if active, err := s.Active(t.Context()); err != nil || active.Epoch != epoch {
			t.Errorf("after an update the active controller is %+v, %v", active, err)
		}
		s.Close()
	}
}

func led(t *testing.T, dir string) *Store {
	t.Helper()
	s, err := Open(t.Context(), Config{Dir: dir, Name: "a", Host: "host-a", URL: "https://192.0.2.1:7443"})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// A change fails to commit when another controller claimed the next epoch meanwhile. This member leads, so it claims
// the one after that, and the change is made again on what the other one left.
func TestOvertakenEpoch(t *testing.T) {
	s := led(t, t.TempDir())
	defer s.Close()
	runs := 0
	_, err := s.Update(t.Context(), func(tx *Tx) error {
		runs++
		if runs == 1 {
			if _, err := s.client.Put(t.Context(), activeKey, `{"epoch":7,"host":"host-b"}`); err != nil {
				t.Error(err)
			}
		}
		Hosts().Put(tx, &api.Host{ID: "one"})
		return nil
	})
	active, _ := s.Active(t.Context())
	if err != nil || runs != 2 || active.Epoch != 8 || active.Host != "host-a" {
		t.Errorf("after %d runs the active controller is %+v, %v", runs, active, err)
	}
}

// What an active controller began in an epoch fails once that is over, though the same one is active again in a later
// epoch: others may have acted in between. It is told so, and begins anew.
func TestFormerEpoch(t *testing.T) {
	s := led(t, t.TempDir())
	defer s.Close()
	write := func(ctx context.Context) error {
		_, err := s.Update(ctx, func(tx *Tx) error { Hosts().Put(tx, &api.Host{ID: "one"}); return nil })
		return err
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	s.Lead(ctx, func(ctx context.Context, active Active) {
		if err := write(ctx); err != nil {
			t.Errorf("in epoch %d: %v", active.Epoch, err)
		}
		if active.Epoch > 1 {
			stop()
			return
		}
		if _, err := s.client.Put(ctx, activeKey, `{"epoch":7,"host":"host-b"}`); err != nil {
			t.Error(err)
		}
		if err := write(ctx); !api.Misdirected.In(err) {
			t.Errorf("in an epoch that is over: %v", err)
		}
		<-ctx.Done()
	})
	if active, err := s.Active(t.Context()); err != nil || active.Epoch != 8 {
		t.Errorf("the active controller is %+v, %v", active, err)
	}
}
