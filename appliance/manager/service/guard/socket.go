package guard

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

// socket is the guard's UDP socket. It bypasses Go's poller, which would wake the process for every packet.
type socket struct {
	fd       int
	onlyIPv4 bool
}

func listen() (s socket, err error) {
	const flags = unix.SOCK_DGRAM | unix.SOCK_NONBLOCK | unix.SOCK_CLOEXEC
	s.fd, err = unix.Socket(unix.AF_INET6, flags, 0)
	if errors.Is(err, unix.EAFNOSUPPORT) {
		s.onlyIPv4 = true
		s.fd, err = unix.Socket(unix.AF_INET, flags, 0)
	}
	if err != nil {
		return s, fmt.Errorf("cannot open the heartbeat socket: %w", err)
	}
	const networkControl = 0xc0 // DSCP CS6
	for _, o := range [][3]int{
		{unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, 0},
		{unix.IPPROTO_IP, unix.IP_TOS, networkControl},
		{unix.IPPROTO_IPV6, unix.IPV6_TCLASS, networkControl},
		{unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 2 << 20},
		{unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, 8 << 20}, // packets queued on a dead NIC must not block the others
	} {
		_ = unix.SetsockoptInt(s.fd, o[0], o[1], o[2]) // heartbeats work without them
	}
	if err := unix.Bind(s.fd, s.address(netip.IPv6Unspecified())); err != nil {
		return s, fmt.Errorf("cannot listen on UDP port %d: %w", Port, errors.Join(err, unix.Close(s.fd)))
	}
	return s, nil
}

func (s socket) address(a netip.Addr) unix.Sockaddr {
	switch {
	case !s.onlyIPv4:
		return &unix.SockaddrInet6{Addr: a.As16(), Port: Port}
	case a.Is4():
		return &unix.SockaddrInet4{Addr: a.As4(), Port: Port}
	}
	return &unix.SockaddrInet4{Port: Port}
}

// send ignores errors: the path is then reported as down.
func (s socket) send(to netip.Addr, b []byte) { _ = unix.Sendto(s.fd, b, 0, s.address(to)) }

// maxBatch bounds the CPU time that a flood can take from a real-time process.
const maxBatch = 4096

// drain passes the queued packets to receive, and sends its answers.
func (s socket) drain(receive func([]byte) []byte) {
	b := make([]byte, packetSize+1)
	for range maxBatch {
		n, from, err := unix.Recvfrom(s.fd, b, 0)
		if err != nil {
			return
		}
		if answer := receive(b[:n]); answer != nil {
			_ = unix.Sendto(s.fd, answer, 0, from)
		}
	}
}

// uptime returns CLOCK_BOOTTIME, which unlike Go's monotonic clock continues during a suspend.
func uptime() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &t) // cannot fail
	return time.Duration(t.Nano())
}
