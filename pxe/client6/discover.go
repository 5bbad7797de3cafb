package client6

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv6"
	"golang.org/x/sys/unix"
)

// Discover sends one SOLICIT, and returns what a boot server offers within wait, or nil. It uses a raw socket, because
// the DHCPv6 client that manages the link has the UDP port.
func Discover(ctx context.Context, link net.Interface, wait time.Duration) (*Lease, error) {
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) (failed error) {
		err := c.Control(func(fd uintptr) {
			failed = errors.Join(unix.BindToDevice(int(fd), link.Name),
				unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_CHECKSUM, udpChecksum))
		})
		return errors.Join(err, failed)
	}}
	conn, err := config.ListenPacket(ctx, "ip6:17", "::")
	if errors.Is(err, unix.EAFNOSUPPORT) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("cannot open a DHCPv6 socket: %w", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	m, err := dhcpv6.NewSolicit(link.HardwareAddr, optionsOf(link.HardwareAddr)...)
	if err == nil {
		m, err = exchange(rawUDP{conn}, m, dhcpv6.MessageTypeAdvertise, wait)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("cannot get a DHCPv6 offer: %w", err)
	}
	return leaseOf(m), nil
}

const udpHeader, udpChecksum = 8, 6 // size, and offset in the header (RFC 768)

// rawUDP adds and removes UDP headers. It receives the datagrams for all ports.
type rawUDP struct{ net.PacketConn }

func (c rawUDP) WriteTo(p []byte, to net.Addr) (int, error) {
	var header []byte
	for _, field := range []int{dhcpv6.DefaultClientPort, dhcpv6.DefaultServerPort, udpHeader + len(p), 0} {
		header = binary.BigEndian.AppendUint16(header, uint16(field))
	}
	_, err := c.PacketConn.WriteTo(append(header, p...), &net.IPAddr{IP: to.(*net.UDPAddr).IP})
	return len(p), err
}

func (c rawUDP) ReadFrom(p []byte) (int, net.Addr, error) {
	n, from, err := c.PacketConn.ReadFrom(p)
	return copy(p, p[udpHeader:max(n, udpHeader)]), from, err
}
