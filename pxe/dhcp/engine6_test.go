package dhcp

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/insomniacslk/dhcp/iana"

	"roost/pxe/lease"
)

// newEngine6 has two addresses, and a reservation for machine 9 with the same last 32 bits as one of them.
func newEngine6(t testing.TB, records lease.Records) *Engine {
	leases, err := lease.Open(lease.Config{Records: records, Ranges: []lease.Range{{
		First: netip.MustParseAddr("fd00::10"), Last: netip.MustParseAddr("fd00::11"),
		Reserved: map[lease.Key]netip.Addr{"\x52\x54\x00\x00\x00\x09": netip.MustParseAddr("fd00::9:0:10")},
	}}})
	if err != nil {
		t.Fatal(err)
	}
	return New(Config{
		Mode: Own, Server: netip.MustParseAddr("fd00::1"), Leases: leases,
		Subnets: []Subnet{{Prefix: netip.MustParsePrefix("fd00::/64")}},
		Decide:  func(c Client) Boot { return Boot{File: string(c.Method)} },
		Observe: func(Step, Client, string) {},
	})
}

func message6(t testing.TB, e *Engine, kind dhcpv6.MessageType, more ...dhcpv6.Modifier) *dhcpv6.Message {
	m, err := dhcpv6.NewSolicit(mac, more...)
	if err != nil {
		t.Fatal(err)
	}
	m.MessageType = kind
	if kind != dhcpv6.MessageTypeSolicit && kind != dhcpv6.MessageTypeRebind {
		m.AddOption(dhcpv6.OptServerID(e.duid())) // after any that more has set
	}
	return m
}

// ask6 returns the reply to a machine, which is empty if there is none. By default, all machines have the same DUID.
func ask6(t testing.TB, e *Engine, machine byte, kind dhcpv6.MessageType, more ...dhcpv6.Modifier) *dhcpv6.Message {
	reply := &dhcpv6.Message{}
	from := net.HardwareAddr{0x52, 0x54, 0, 0, 0, machine}
	err := e.answer6(start, message6(t, e, kind, more...), from, func(m *dhcpv6.Message) { *reply = *m })
	if err != nil {
		t.Fatal(err)
	}
	return reply
}

func having(a netip.Addr) dhcpv6.Modifier {
	return dhcpv6.WithIANA(dhcpv6.OptIAAddress{IPv6Addr: a.AsSlice()})
}

func TestBootStages6(t *testing.T) {
	e := newEngine6(t, nil)
	own := address6(ask6(t, e, 1, dhcpv6.MessageTypeRequest))
	for i, stage := range []struct{ vendor, user, url string }{
		{probeClass, "other", "tftp://[fd00::1]/uefi"},
		{"HTTPClient:Arch:00016", "other", "http"},
		{probeClass, "iPXE", "ipxe-uefi"},
		{"other", "Roost", "initrd"},
		{"other", "other", ""},
	} {
		options := []dhcpv6.Modifier{
			dhcpv6.WithOption(vendorClass6(stage.vendor)), dhcpv6.WithUserClass([]byte(stage.user)),
			dhcpv6.WithArchType(iana.EFI_X86_64), dhcpv6.WithClientID(&dhcpv6.DUIDUUID{UUID: [16]byte{byte(i)}}),
		}
		refusing := newEngine6(t, nil)
		refusing.config.Decide = func(Client) Boot { return Boot{Refused: "installed"} }
		for _, kind := range []dhcpv6.MessageType{dhcpv6.MessageTypeSolicit, dhcpv6.MessageTypeRequest} {
			if got := ask6(t, e, 1, kind, options...); address6(got) != own || got.Options.BootFileURL() != stage.url {
				t.Errorf("%v, which has %s: %s", stage, own, got.Summary())
			}
			if got := ask6(t, refusing, 1, kind, options...); address6(got).IsValid() != (stage.url == "") {
				t.Errorf("%v of an installed host: %s", stage, got.Summary())
			}
		}
		ask6(t, e, 1, dhcpv6.MessageTypeRelease, having(own))
		if _, ok := e.config.Leases.Holder(start, own); !ok {
			t.Errorf("%v has released the lease of the next stage", stage)
		}
	}
}

func TestAllocation6(t *testing.T) {
	e := newEngine6(t, nil)
	if got := address6(ask6(t, e, 9, dhcpv6.MessageTypeRequest)); got.String() != "fd00::9:0:10" {
		t.Errorf("a machine with a reservation gets %s", got)
	}
	first := address6(ask6(t, e, 1, dhcpv6.MessageTypeRequest))
	got := ask6(t, e, 2, dhcpv6.MessageTypeRenew, having(first))
	if list := got.Options.OneIANA().Options.Addresses(); address6(got) == first || len(list) != 2 ||
		list[0].ValidLifetime != 10*time.Minute || list[1].ValidLifetime != 0 {
		t.Errorf("renewal of another machine's address: %s", got.Summary())
	}
	ask6(t, e, 1, dhcpv6.MessageTypeDecline, having(first))
	if got := ask6(t, e, 1, dhcpv6.MessageTypeSolicit); got.MessageType != 0 {
		t.Errorf("one address is leased and one declined: %s", got.Summary())
	}
}

func TestClientsOfForeignServer6(t *testing.T) {
	e := newEngine6(t, nil)
	e.config.Authority = func() Authority { return Shared }
	for _, got := range []*dhcpv6.Message{
		ask6(t, e, 1, dhcpv6.MessageTypeSolicit),
		ask6(t, e, 1, dhcpv6.MessageTypeRequest, dhcpv6.WithServerID(&dhcpv6.DUIDUUID{})),
		ask6(t, e, 1, dhcpv6.MessageTypeRebind, having(netip.MustParseAddr("fd00::77"))),
	} {
		if got.MessageType != 0 {
			t.Error(got.Summary())
		}
	}
}

// sharedRecords are the leases that controllers share.
type sharedRecords struct {
	leases []lease.Lease
	err    error
}

func (r *sharedRecords) Load(context.Context) ([]lease.Lease, error) { return r.leases, nil }

func (r *sharedRecords) Save(_ context.Context, changed []lease.Lease) error {
	if r.err == nil {
		r.leases = append(r.leases, changed...)
	}
	return r.err
}

func TestFailover6(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		records := &sharedRecords{}
		old := newEngine6(t, records)
		go old.config.Leases.Run(t.Context())
		bound := ask6(t, old, 1, dhcpv6.MessageTypeRequest)
		synctest.Wait()
		next := newEngine6(t, &sharedRecords{leases: records.leases})
		next.config.Server = netip.MustParseAddr("fd00::2")
		records.err = errors.New("fenced")
		go next.config.Leases.Run(t.Context())

		own := address6(bound)
		fenced := ask6(t, old, 2, dhcpv6.MessageTypeRequest)
		other := ask6(t, next, 2, dhcpv6.MessageTypeRequest, having(own))
		renewed := ask6(t, next, 1, dhcpv6.MessageTypeRenew, having(own), dhcpv6.WithServerID(bound.Options.ServerID()))
		synctest.Wait()
		if fenced.MessageType != 0 || address6(other) == own || address6(renewed) != own {
			t.Errorf("%s is leased; fenced: %s, other: %s, renewed: %s", own, fenced,
				address6(other), address6(renewed))
		}
	})
}

func FuzzAnswer6(f *testing.F) {
	for kind := dhcpv6.MessageTypeSolicit; kind <= dhcpv6.MessageTypeRelayForward; kind++ {
		m := message6(f, newEngine6(f, nil), kind, dhcpv6.WithOption(vendorClass6(probeClass))).ToBytes()
		f.Add(append([]byte{5: byte(udpHeader + len(m)), 6: 17, 47: 0}, m...))
	}
	f.Add([]byte{0: 136, 24: 1, 25: 32, 31: 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		readNeighbor(b)
		if _, _, m, err := parse6(b); err == nil && m != nil {
			_ = newEngine6(t, nil).answer6(start, m, mac, func(reply *dhcpv6.Message) {
				if _, err := dhcpv6.MessageFromBytes(reply.ToBytes()); err != nil {
					t.Error(err)
				}
			})
		}
	})
}
