package pxe_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"roost/pxe"
	"roost/pxe/client4"
	"roost/pxe/dhcp"
)

// roster owns the machines with some MAC addresses.
type roster struct {
	pxe.Assigner
	hosts []string
}

func (r roster) Owns(mac net.HardwareAddr, _ netip.Addr) bool {
	return slices.Contains(r.hosts, mac.String())
}

// acquire4 prints the address and the boot server that the initrd's client gets on eth0.
func acquire4() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	link, err := net.InterfaceByName("eth0")
	if err != nil {
		return err
	}
	l, err := client4.Acquire(ctx, *link)
	if err != nil {
		return err
	}
	fmt.Print(l.Address.String(), " ", l.URL)
	return nil
}

// askAsCrowd sends a DISCOVER for each of n ordinary clients, and prints the server of each offer. It waits for each
// client's first offer, and then for the answer to a boot request, which the boot server handles after all of theirs.
func askAsCrowd(n int) error {
	conn, err := dhcp.Listen(context.Background(), "eth0", dhcp.ClientPort, true)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		return err
	}
	for i := range n + 1 {
		discover, err := dhcpv4.NewDiscovery(net.HardwareAddr{2, 0, 0, 0, 1, byte(i)}, dhcpv4.WithBroadcast(true))
		if err != nil {
			return err
		}
		if i == n {
			discover.UpdateOption(dhcpv4.OptClassIdentifier(pxeClass))
		}
		if _, err := conn.WriteToUDP(discover.ToBytes(), &net.UDPAddr{IP: net.IPv4bcast, Port: 67}); err != nil {
			return err
		}
		for answered := false; !answered; {
			buffer := make([]byte, 1500)
			size, err := conn.Read(buffer)
			if err != nil {
				return err
			}
			offer, err := dhcpv4.FromBytes(buffer[:size])
			if err != nil {
				return err
			}
			if mac := offer.ClientHWAddr; mac[0] == 2 && mac[4] == 1 && int(mac[5]) < n {
				fmt.Println("OFFER from", offer.ServerIdentifier())
			}
			answered = offer.TransactionID == discover.TransactionID && (i < n || offer.BootFileName != "")
		}
	}
	return nil
}

// mustAsk runs a client's errand, and returns its output.
func (w *wire) mustAsk(e errand) string {
	w.t.Helper()
	out, err := w.askFor(e)
	if err != nil {
		w.t.Fatalf("%v\n%s", err, out)
	}
	return out
}

// TestBesideRouter starts the boot server alone, as after a power cut, and again when dnsmasq has joined the link.
func TestBesideRouter(t *testing.T) {
	t.Parallel()
	const host, printer, blank = "52:54:00:00:00:01", "52:54:00:00:00:02", "52:54:00:00:00:03"
	w := newHub(t)
	e := errand{Interfaces: own(nil), Leases: t.TempDir(), Hosts: []string{host}}
	p := w.serve(e)
	acknowledged := regexp.MustCompile(`ACK from 10\.77\.0\.1 address (\S+)`)
	leases := map[string]string{}
	for _, mac := range []string{host, printer} {
		w.ip("client", "link set eth0 address "+mac)
		got := w.mustAsk(errand{Ask: "ordinary", AskWait: time.Second, AskOn: true})
		ack := acknowledged.FindStringSubmatch(got)
		if ack == nil {
			t.Fatalf("the only server gives %s no lease:\n%s", mac, got)
		}
		leases[mac] = ack[1]
	}
	p.stop()

	w.dnsmasq("other", "--no-ping")
	p = w.serve(e)
	crowd := func(when string) {
		got := w.mustAsk(errand{Crowd: 100})
		ours := strings.Count(got, "from 10.77.0.1\n")
		routers := strings.Count(got, "from 10.77.0.3\n")
		if ours != 0 || routers != 100 {
			t.Errorf("%s: %d offers from the boot server, and %d from the router", when, ours, routers)
		}
	}
	crowd("during the first probe")
	p.event(t, pxe.ForeignDHCP, time.Minute)
	crowd("after the first probe")

	for mac, address := range leases {
		w.ip("client", "link set eth0 address "+mac)
		got := w.mustAsk(errand{Ask: "ordinary", AskWait: 2 * time.Second, Keep: address, AskOn: mac == host})
		if kept := strings.Contains(got, "ACK from 10.77.0.1 address "+address); kept != (mac == host) {
			t.Errorf("%s requests %s again:\n%s", mac, address, got)
		}
	}

	w.ip("client", "link set eth0 address "+blank)
	if got := w.ask(pxeClass); !ukiPattern.MatchString(got) {
		t.Errorf("firmware gets no boot file:\n%s", got)
	}
	address, server, _ := strings.Cut(w.mustAsk(errand{Acquire4: true}), " ")
	leased, _, _ := strings.Cut(address, "/")
	// The system that the initrd starts is an ordinary client, and no host until it has reached the site.
	got := w.mustAsk(errand{Ask: "ordinary", AskWait: 2 * time.Second, Keep: leased})
	if !strings.Contains(got, "ACK from 10.77.0.1 address "+leased) {
		t.Errorf("the booted system requests %s again:\n%s", leased, got)
	}
	w.ip("client", "address add "+address+" dev eth0")
	if got := w.get("client", server+"/v1/site"); got != "200" {
		t.Errorf("HTTP from %s to %s: %s", address, server, got)
	}
}
