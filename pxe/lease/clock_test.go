package lease

import (
	"net/netip"
	"testing"
	"time"
)

// TestLeaseFromTheFuture grants the only address under a clock that is ten years ahead, and corrects the clock.
func TestLeaseFromTheFuture(t *testing.T) {
	address := netip.MustParseAddr("192.0.2.10")
	now := time.Now()
	s, err := Open(Config{Ranges: []Range{{First: address, Last: address}}, Longest: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	ahead := now.AddDate(10, 0, 0)
	if err := s.Bind(ahead, 0, Lease{Address: address, Key: "a", Until: ahead.Add(time.Hour)}, nil); err != nil {
		t.Fatal(err)
	}
	for _, after := range []time.Duration{0, 59 * time.Minute, 2 * time.Hour} {
		if _, free := s.Offer(now.Add(after), 0, "b", netip.Addr{}); free != (after > time.Hour) {
			t.Errorf("%s after the correction the address is free: %v", after, free)
		}
	}
}
