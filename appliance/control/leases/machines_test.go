package leases

import (
	"net/netip"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

func TestCurrentLeases(t *testing.T) {
	s := open(t, t.TempDir())
	defer s.Close()
	now := time.Now()
	dhcp := serve(t, s)
	addresses := map[int]netip.Addr{}
	for n := range 3 {
		a, saved := dhcp.ask(now, machine(0xa0+n), netip.Addr{})
		if err := <-saved; err != nil {
			t.Fatal(err)
		}
		addresses[n] = a
	}
	dhcp.Release(now, 0, addresses[1], machine(0xa1))
	dhcp.Decline(now, 0, addresses[2], machine(0xa2))
	_, saved := dhcp.ask(now, machine(0xa0), addresses[0]) // its commit includes the changes before it
	if err := <-saved; err != nil {
		t.Fatal(err)
	}
	dhcp.stop()
	current := func(at time.Time) (found map[string][]api.VMLease) {
		if err := s.View(t.Context(), func(tx *store.Tx) error { found = Current(tx, at); return nil }); err != nil {
			t.Fatal(err)
		}
		return found
	}
	found := current(now)
	held := found["52:54:00:00:00:a0"]
	if len(found) != 1 || len(held) != 1 || held[0].Address != addresses[0].String() {
		t.Errorf("got %v, want only %s", found, addresses[0])
	}
	if found := current(now.Add(time.Hour)); len(found) > 0 {
		t.Errorf("expired leases are current: %v", found)
	}
}
