package client6

import (
	"net"
	"testing"

	"github.com/insomniacslk/dhcp/dhcpv6"
)

func FuzzLeaseOf(f *testing.F) {
	for i, c := range []struct{ class, address, url string }{
		{class, "fd00::10", "http://[fd00::1]:8069"}, // the only valid one
		{"other", "fd00::10", "http://[fd00::1]:8069"},
		{class, "::", "http://[fd00::1]:8069"},
		{class, "fd00::10", "tftp://[fd00::1]:69"},
		{class, "fd00::10", "http://192.0.2.1:8069"},
		{class, "fd00::10", "http://["},
	} {
		m, err := dhcpv6.NewMessage(dhcpv6.WithUserClass([]byte(c.class)),
			dhcpv6.WithOption(dhcpv6.OptBootFileURL(c.url)),
			dhcpv6.WithIANA(dhcpv6.OptIAAddress{IPv6Addr: net.ParseIP(c.address)}))
		if err != nil {
			f.Fatal(err)
		}
		if l := leaseOf(m); (l != nil) != (i == 0) {
			f.Errorf("%v: got %v", c, l)
		}
		f.Add(m.ToBytes())
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, err := dhcpv6.MessageFromBytes(b); err == nil {
			if l := leaseOf(m); l != nil && (!l.Address.Is6() || !l.Server.IsValid()) {
				t.Errorf("got %v", l)
			}
		}
	})
}
