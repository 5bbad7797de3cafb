package leases

import (
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"roost/appliance/store"
	"roost/pxe/lease"
)

func TestAddressesOf(t *testing.T) {
	s := open(t, t.TempDir())
	defer s.Close()
	records := New(s, slog.New(slog.DiscardHandler))
	if _, err := records.Load(t.Context()); err != nil {
		t.Fatal(err)
	}
	later := time.Now().Add(time.Hour)
	err := records.Save(t.Context(), []lease.Lease{
		{Address: address("10.0.0.1"), Key: machine(1), State: lease.Bound, Until: time.Now().Add(-time.Hour)},
		{Address: address("10.0.0.2"), Key: machine(1), State: lease.Released, Until: later},
		{Address: address("10.0.0.3"), Key: machine(1), State: lease.Bound, Until: later},
		{Address: address("10.0.0.4"), Key: machine(2), State: lease.Bound, Until: later},
	})
	if err != nil {
		t.Fatal(err)
	}
	var got []netip.Addr
	err = s.View(t.Context(), func(tx *store.Tx) error {
		got = AddressesOf(tx, net.HardwareAddr(machine(1)))
		return nil
	})
	if err != nil || !slices.Equal(got, []netip.Addr{address("10.0.0.3")}) {
		t.Errorf("got %v, %v", got, err)
	}
}
