package dhcp

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/iana"
)

// Foreign is another DHCP server on the network.
type Foreign struct {
	Server  netip.Addr // its identifier (option 54), else the address it sent from
	Offered netip.Addr // the address that it offered; zero for a proxy
}

// probeClass is the vendor class of x86-64 UEFI firmware.
const probeClass = "PXEClient:Arch:00007:UNDI:003016"

// probeClient returns the client identifier for probes from the server at own. It appears in foreign servers' logs,
// and lets the local engine ignore the probe.
func probeClient(own netip.Addr) string { return "\x00roost-probe-" + own.String() }

// Probe sends a PXE DISCOVER on an interface and returns the servers, other than own, that respond within wait. It
// requests no address, so the offers expire. client is the port to listen on (68), and server the port to send to
// (67).
func Probe(
	ctx context.Context, iface *net.Interface, own netip.Addr, client, server uint16, wait time.Duration,
) ([]Foreign, error) {
	conn, err := Listen(ctx, iface.Name, client, true)
	if err != nil {
		return nil, fmt.Errorf("cannot probe for DHCP servers: %w", err)
	}
	defer conn.Close() // nothing was written that could be lost
	stop := context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Now()) })
	defer stop()
	discover, err := probeDiscover(iface, own)
	if err != nil {
		return nil, err
	}
	to := net.UDPAddrFromAddrPort(netip.AddrPortFrom(broadcast, server))
	if _, err := conn.WriteToUDP(discover.ToBytes(), to); err != nil {
		return nil, fmt.Errorf("cannot probe for DHCP servers on %s: %w", iface.Name, err)
	}
	if err := conn.SetReadDeadline(time.Now().Add(wait)); err != nil {
		return nil, fmt.Errorf("cannot probe for DHCP servers on %s: %w", iface.Name, err)
	}
	found := map[netip.Addr]Foreign{}
	buffer := make([]byte, 1500)
	for {
		n, from, err := conn.ReadFromUDPAddrPort(buffer)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("cannot probe for DHCP servers on %s: %w", iface.Name, err)
		}
		f, ok := offerOf(buffer[:n], discover.TransactionID, from.Addr().Unmap())
		if ok && f.Server != own && !found[f.Server].Offered.IsValid() { // a server may also answer as a proxy
			found[f.Server] = f
		}
	}
	var all []Foreign
	for _, f := range found {
		all = append(all, f)
	}
	return all, ctx.Err()
}

func probeDiscover(iface *net.Interface, own netip.Addr) (*dhcpv4.DHCPv4, error) {
	hardware := iface.HardwareAddr
	if len(hardware) != 6 {
		hardware = make(net.HardwareAddr, 6)
		_, _ = rand.Read(hardware) // never fails, see its documentation
		hardware[0] = hardware[0]&^1 | 2
	}
	discover, err := dhcpv4.NewDiscovery(hardware,
		dhcpv4.WithBroadcast(true),
		dhcpv4.WithOption(dhcpv4.OptClientIdentifier([]byte(probeClient(own)))),
		dhcpv4.WithOption(dhcpv4.OptClassIdentifier(probeClass)),
		dhcpv4.WithOption(dhcpv4.OptClientArch(iana.EFI_X86_64)),
		dhcpv4.WithOption(dhcpv4.OptGeneric(dhcpv4.OptionClientMachineIdentifier, make([]byte, 17))))
	if err != nil {
		return nil, fmt.Errorf("cannot build a DHCP probe: %w", err)
	}
	return discover, nil
}

// offerOf parses a reply to the probe.
func offerOf(packet []byte, transaction dhcpv4.TransactionID, from netip.Addr) (Foreign, bool) {
	offer, err := dhcpv4.FromBytes(packet)
	if err != nil || offer.TransactionID != transaction || offer.MessageType() != dhcpv4.MessageTypeOffer {
		return Foreign{}, false
	}
	f := Foreign{Server: from}
	if id, ok := netip.AddrFromSlice(offer.ServerIdentifier().To4()); ok && !id.IsUnspecified() {
		f.Server = id
	}
	if offered, ok := netip.AddrFromSlice(offer.YourIPAddr.To4()); ok && !offered.IsUnspecified() {
		f.Offered = offered
	}
	return f, true
}
