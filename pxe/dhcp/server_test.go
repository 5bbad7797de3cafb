package dhcp

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"roost/pxe/lease"
)

// TestRenewalAndMove sends the renewal of a machine from behind a relay through sockets: to the server, as by a router,
// and by broadcast, as from a machine that was plugged in here with its old address.
func TestRenewalAndMove(t *testing.T) {
	own := netip.MustParseAddr("127.0.0.1")
	behind := netip.MustParseAddr("127.2.0.100")
	leases, err := lease.Open(lease.Config{Ranges: []lease.Range{{}, {First: behind, Last: behind}}})
	if err != nil {
		t.Fatal(err)
	}
	conn, err := Listen(t.Context(), "lo", 0, false)
	if err != nil {
		t.Fatal(err)
	}
	steps := make(chan Step, 8)
	engine := New(Config{
		Interface: "lo", Mode: Own, Server: own, Leases: leases, Client: 9, // where nobody listens
		Subnets: []Subnet{
			{Prefix: netip.MustParsePrefix("127.0.0.0/24"), Range: 0},
			{Prefix: netip.MustParsePrefix("127.2.0.0/16"), Range: 1},
		},
		Decide:  func(Client) Boot { return Boot{File: "x"} },
		Observe: func(s Step, _ Client, _ string) { steps <- s },
	})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() {
		ended <- (&Server{Engine: engine, Source: own, Log: slog.New(slog.DiscardHandler)}).Serve(ctx, conn)
	}()
	client, err := net.ListenUDP("udp4", &net.UDPAddr{IP: behind.AsSlice()})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close() // test
	renewal := packet(t, dhcpv4.MessageTypeRequest, firmware(pxeClass, 7),
		dhcpv4.WithClientIP(behind.AsSlice())).ToBytes()
	port := conn.LocalAddr().(*net.UDPAddr).Port
	for to, want := range map[string]Step{"127.0.0.1": Acked, "127.255.255.255": Naked} {
		if _, err := client.WriteToUDP(renewal, &net.UDPAddr{IP: net.ParseIP(to), Port: port}); err != nil {
			t.Fatal(err)
		}
		select {
		case got := <-steps:
			if got != want {
				t.Errorf("a renewal sent to %s ends with %s, want %s", to, got, want)
			}
		case <-time.After(10 * time.Second):
			t.Fatalf("a renewal sent to %s is not answered", to)
		}
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// TestDetectorPings asks for an address that is not on the wire: of those the loopback interface has all.
func TestDetectorPings(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("raw sockets need root")
	}
	lo, err := net.InterfaceByName("lo")
	if err != nil {
		t.Fatal(err)
	}
	d, err := NewDetector(lo, netip.MustParsePrefix("10.77.0.0/16"))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- d.Run(ctx) }()
	answers := make(chan string, 4)
	for range 2 {
		d.InUse(mac, netip.MustParseAddr("127.9.9.9"), func(by string) { answers <- by })
		if by := <-answers; by != "a machine that answers ping" {
			t.Errorf("127.9.9.9 is in use by %q", by)
		}
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
