package dhcp

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Detector checks whether an address is in use before it is offered (RFC 2131 §2.2), because machines may have static
// addresses and a lease log can be lost. It probes on-link addresses with ARP or NDP, which every machine answers,
// and addresses behind relays with ping.
type Detector struct {
	onLink  netip.Prefix
	sockets []*socket // sockets for on-link addresses and then, with IPv4, for the others

	mu      sync.Mutex
	pending map[netip.Addr][]query
	silent  map[netip.Addr]time.Time // time of the last unanswered probe
	swept   time.Time                // last cleanup of silent
}

// query waits for a reply from one address.
type query struct {
	client string // MAC of the client, which is allowed to hold the address
	done   func(by string)
}

const (
	replyTimeout = 250 * time.Millisecond
	silentFor    = 30 * time.Second // equals the offer hold time, so a retrying client gets its offer at once
)

// socket sends probes and reads replies.
type socket struct {
	file   *os.File
	conn   syscall.RawConn
	send   func(fd int, a netip.Addr) error
	read   func(packet []byte) (a netip.Addr, by net.HardwareAddr)
	buffer []byte
}

// NewDetector returns a detector for an interface with the given on-link prefix. It receives replies only while Run is
// running.
func NewDetector(iface *net.Interface, onLink netip.Prefix) (*Detector, error) {
	d := &Detector{onLink: onLink, pending: map[netip.Addr][]query{}, silent: map[netip.Addr]time.Time{}}
	if onLink.Addr().Is6() {
		l, err := openNDP(iface)
		if err != nil {
			return nil, fmt.Errorf("cannot open ICMPv6 socket on %s: %w", iface.Name, err)
		}
		d.sockets = []*socket{l}
		return d, nil
	}
	arp, err := openARP(iface)
	if err != nil {
		return nil, fmt.Errorf("cannot open ARP socket on %s: %w", iface.Name, err)
	}
	ping, err := openPing(iface)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("cannot ping on %s: %w", iface.Name, err), arp.file.Close())
	}
	d.sockets = []*socket{arp, ping}
	return d, nil
}

// Run receives replies until ctx is done. It then closes the detector and returns nil.
func (d *Detector) Run(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() {
		for _, l := range d.sockets {
			_ = l.file.Close()
		}
	})
	defer stop()
	var readers sync.WaitGroup
	failed := make([]error, len(d.sockets))
	for i, l := range d.sockets {
		readers.Go(func() {
			failed[i] = l.conn.Read(func(fd uintptr) bool { d.receive(l, int(fd)); return false })
		})
	}
	readers.Wait()
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("cannot receive replies to address probes: %w", errors.Join(failed...))
}

// InUse checks whether a machine other than client uses an address. It calls done once, either immediately or from
// another goroutine, with a description of that machine, or with "" if there was no reply.
func (d *Detector) InUse(client net.HardwareAddr, a netip.Addr, done func(by string)) {
	d.mu.Lock()
	if time.Since(d.silent[a]) < silentFor {
		d.mu.Unlock()
		done("")
		return
	}
	l := d.socketFor(a)
	d.pending[a] = append(d.pending[a], query{string(client), done})
	first := len(d.pending[a]) == 1
	d.mu.Unlock()
	if first {
		// A probe that cannot be sent counts as unanswered.
		_ = l.conn.Control(func(fd uintptr) { _ = l.send(int(fd), a) })
		time.AfterFunc(replyTimeout, func() { d.expire(l, a) })
	}
}

func (d *Detector) socketFor(a netip.Addr) *socket {
	if d.onLink.Contains(a) {
		return d.sockets[0]
	}
	return d.sockets[len(d.sockets)-1]
}

// receive drains the socket while holding mu, so the next holder of mu sees all replies that arrived earlier.
func (d *Detector) receive(l *socket, fd int) {
	var callbacks []func()
	d.mu.Lock()
	for {
		n, _, err := unix.Recvfrom(fd, l.buffer, unix.MSG_DONTWAIT)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			break
		}
		a, by := l.read(l.buffer[:n])
		var rest []query
		for _, q := range d.pending[a] {
			if string(by) == q.client { // it still has the address, and may keep it
				rest = append(rest, q)
				continue
			}
			callbacks = append(callbacks, func() { q.done(describeHolder(by)) })
		}
		if _, ok := d.pending[a]; ok {
			d.pending[a] = rest
		}
	}
	d.mu.Unlock()
	for _, f := range callbacks {
		f()
	}
}

func describeHolder(by net.HardwareAddr) string {
	if by == nil {
		return "a machine that answers ping"
	}
	return by.String()
}

// expire stops waiting for replies from an address. A reply that has arrived but was not read yet still counts.
func (d *Detector) expire(l *socket, a netip.Addr) {
	_ = l.conn.Control(func(fd uintptr) { d.receive(l, int(fd)) }) // fails when the detector is closed
	now := time.Now()
	d.mu.Lock()
	left := d.pending[a]
	delete(d.pending, a)
	if len(left) > 0 {
		d.silent[a] = now
	}
	if now.Sub(d.swept) >= silentFor { // rate-limited, because thousands of machines may boot at once
		maps.DeleteFunc(d.silent, func(_ netip.Addr, when time.Time) bool { return now.Sub(when) >= silentFor })
		d.swept = now
	}
	d.mu.Unlock()
	for _, q := range left {
		q.done("")
	}
}

// openSocket opens a non-blocking socket for the runtime's poller.
func openSocket(domain, kind, protocol int, prepare func(fd int) error) (*socket, error) {
	fd, err := unix.Socket(domain, kind|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, protocol)
	if err != nil {
		return nil, err
	}
	if err := prepare(fd); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	file := os.NewFile(uintptr(fd), "socket")
	conn, err := file.SyscallConn()
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &socket{file: file, conn: conn, buffer: make([]byte, 1500)}, nil
}

const (
	arpSize    = 28 // size for Ethernet and IPv4 (RFC 826)
	arpRequest = 1
	arpReply   = 2
)

func openARP(iface *net.Interface) (*socket, error) {
	allHosts := &unix.SockaddrLinklayer{
		Protocol: bigEndian(unix.ETH_P_ARP),
		Ifindex:  iface.Index,
		Halen:    6,
		Addr:     [8]byte{255, 255, 255, 255, 255, 255},
	}
	l, err := openSocket(unix.AF_PACKET, unix.SOCK_DGRAM, int(allHosts.Protocol), func(fd int) error {
		return unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: allHosts.Protocol, Ifindex: iface.Index})
	})
	if err != nil {
		return nil, err
	}
	l.send = func(fd int, a netip.Addr) error {
		// An ARP probe (RFC 5227 §2.1.1) has no sender address, so it does not update ARP caches and gateways do not
		// answer it by proxy.
		b := []byte{0, ethernet, 8, 0, 6, 4, 0, arpRequest}
		b = append(append(b, iface.HardwareAddr...), make([]byte, 4+6)...)
		return unix.Sendto(fd, append(b, a.AsSlice()...), 0, allHosts)
	}
	l.read = func(b []byte) (netip.Addr, net.HardwareAddr) {
		if len(b) < arpSize || b[7] != arpReply || b[4] != 6 || b[5] != 4 {
			return netip.Addr{}, nil
		}
		return address(b[14:]), append(net.HardwareAddr(nil), b[8:14]...)
	}
	return l, nil
}

func bigEndian(n uint16) uint16 {
	return binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, n))
}

func openPing(iface *net.Interface) (*socket, error) {
	l, err := openSocket(unix.AF_INET, unix.SOCK_RAW, unix.IPPROTO_ICMP, func(fd int) error {
		return unix.SetsockoptString(fd, unix.SOL_SOCKET, unix.SO_BINDTODEVICE, iface.Name)
	})
	if err != nil {
		return nil, err
	}
	const echoReply, echoRequest, id = 0, 8, 0x526f // RFC 792; the ID is "Ro"
	l.send = func(fd int, a netip.Addr) error {
		b := []byte{echoRequest, 0, 0, 0, id >> 8, id & 0xff, 0, 1}
		// checksum of the other words; the sum has no carry
		binary.BigEndian.PutUint16(b[2:], ^uint16(echoRequest<<8+id+1))
		return unix.Sendto(fd, b, 0, &unix.SockaddrInet4{Addr: a.As4()})
	}
	l.read = func(b []byte) (netip.Addr, net.HardwareAddr) {
		if len(b) < 20 || len(b) < int(b[0]&15)*4+8 {
			return netip.Addr{}, nil
		}
		if icmp := b[int(b[0]&15)*4:]; icmp[0] != echoReply || binary.BigEndian.Uint16(icmp[4:]) != id {
			return netip.Addr{}, nil
		}
		return address(b[12:]), nil
	}
	return l, nil
}
