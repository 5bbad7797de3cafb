package fence

import (
	"context"
	"log/slog"
	"net/netip"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type noBMCs struct{}

func (noBMCs) Usable(*store.Tx, string) bool               { return false }
func (noBMCs) PoweredOffByOperator(*store.Tx, string) bool { return false }
func (noBMCs) LastEvents(*store.Tx, string) []string       { return nil }

// TestManager follows an operator's proofs through a real store, until the host returns locked.
func TestManager(t *testing.T) {
	ctx := t.Context()
	s, err := store.Open(ctx, store.Config{Dir: t.TempDir(), Name: "a"})
	must(t, err)
	t.Cleanup(s.Close)
	var applied, undone, locked bool
	m := New(Config{
		Store: s, Host: "a", BMCs: noBMCs{}, Log: slog.New(slog.DiscardHandler),
		Unlinked: func(netip.Addr) bool { return false },
		Services: func(*store.Tx) map[string][]string { return nil },
		Applied:  func(*store.Tx, *api.Fence) bool { return applied },
		Undone:   func(*store.Tx, *api.Fence) bool { return undone },
		Lock: func(_ context.Context, _ store.Actor, id string, r *api.AdminRequest) (*api.AdminResult, error) {
			locked = id == "b" && r.Force
			return nil, nil
		},
	})
	put := func(id, boot string, offline bool) {
		h := &api.Host{ID: id, Name: id}
		h.Phase = api.InService
		h.BootID = boot
		if offline {
			h.Availability = api.Offline
		}
		_, err := s.Update(ctx, func(tx *store.Tx) error { store.Hosts().Put(tx, h); return nil })
		must(t, err)
	}
	expect := func(state string) {
		t.Helper()
		_, err := m.ensure(ctx)
		must(t, err)
		if f, err := m.Show(ctx, "b"); err != nil || f.Guard == nil || f.State() != state {
			t.Fatalf("got %+v, %v; want %s", f, err, state)
		}
	}
	confirm := func(host string) error {
		_, err := m.Fence(ctx, store.Actor{Name: "operator/ann"}, host, &api.FenceRequest{IsOff: true})
		return err
	}
	put("a", "1", false)
	_, err = m.ensure(ctx)
	must(t, err)
	if f, err := m.Show(ctx, "a"); err != nil || f.Guard != nil {
		t.Errorf("the only host of a site has %+v, %v", f, err)
	}
	put("b", "1", true)
	expect("unarmed")
	if err := confirm("a"); !api.Conflict.In(err) {
		t.Errorf("a host that reports: %v", err)
	}
	must(t, confirm("b"))
	expect("proven")
	applied = true
	expect("cleared")
	put("b", "2", false)
	expect("returning")
	undone = true
	expect("unarmed")
	for _, boot := range []string{"2", "3"} {
		m.actions.Wait()
		if locked {
			t.Fatalf("it is locked in boot %s", boot)
		}
		put("b", boot, true)
		must(t, confirm("b"))
		expect("cleared")
		put("b", "next", false)
		expect("returning")
		expect("unarmed")
	}
	m.actions.Wait()
	if !locked {
		t.Error("it is not locked after three fences")
	}
}
