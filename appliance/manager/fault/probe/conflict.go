package probe

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/bits"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/mdlayher/arp"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// conflictProbe detects other machines that use one of this host's addresses. It is passive: a machine broadcasts its
// IPv4 address in every ARP request, and for IPv6 the kernel runs duplicate address detection.
type conflictProbe struct {
	probes    *Probes
	listeners map[string]*arpListener // listeners by interface name
}

// arpListener is a socket that receives ARP packets whose sender claims one of the addresses.
type arpListener struct {
	socket    int
	addresses string // addresses with the index of the link, which changes if it is created again
}

const conflictReportTime = 10 * time.Minute // how long a conflict is reported after the last packet

func (l *conflictProbe) check(_ context.Context, f *result) {
	t := tree(l.probes.Root)
	nics := t.links(l.probes.Contained)
	static := f.staticAddresses(nics)
	for _, i := range nics {
		static[i.name] = slices.Clip(static[i.name]) // IPv6 also detects conflicts of dynamic addresses
	}
	for _, name := range slices.Sorted(maps.Keys(static)) {
		of := part("link/" + name)
		for address, mac := range l.claimants(name, static[name]) {
			if !t.isOwn(mac) {
				f.count("conflict "+address, 1, conflictReportTime)
				f.Names["conflict "+address] = mac
			}
		}
		for _, a := range static[name] {
			address, _, _ := strings.Cut(a, "/")
			if n, since := f.count("conflict "+address, 0, conflictReportTime); n > 0 {
				f.add("address-conflict", of, f.Names["conflict "+address]+" also uses "+address).Since = since
			}
		}
		if address := duplicateAddress(t.text("proc/net/if_inet6"), name); address != "" {
			f.add("address-conflict", of, "another machine already uses "+address)
		}
	}
}

func (l *conflictProbe) close() {
	for _, e := range l.listeners {
		unix.Close(e.socket)
	}
}

// isOwn reports whether a MAC address belongs to this host, which may have several interfaces on one network.
func (t tree) isOwn(mac string) bool {
	for _, pattern := range []string{"sys/class/net/*/address", "sys/class/net/*/bonding_slave/perm_hwaddr"} {
		for _, file := range t.glob(pattern) {
			if strings.EqualFold(t.text(file), mac) {
				return true
			}
		}
	}
	return false
}

// duplicateAddress returns an IPv6 address of the link that failed duplicate address detection, or "".
func duplicateAddress(table, link string) string {
	const failed = 0x08 // IFA_F_DADFAILED of linux/if_addr.h
	for line := range strings.Lines(table) {
		var raw, name string
		var index, length, scope, flags int
		n, _ := fmt.Sscanf(line, "%s %x %x %x %x %s", &raw, &index, &length, &scope, &flags, &name)
		if n < 6 || name != link || flags&failed == 0 || len(raw) != 32 {
			continue
		}
		var groups []string
		for i := 0; i < 32; i += 4 {
			groups = append(groups, raw[i:i+4])
		}
		if address, err := netip.ParseAddr(strings.Join(groups, ":")); err == nil {
			return address.String()
		}
	}
	return ""
}

// claimants returns, by IP address, the MAC addresses that claimed one of addresses since the last check.
func (l *conflictProbe) claimants(link string, addresses []string) map[string]string {
	var own []netip.Addr
	for _, a := range addresses {
		if prefix, err := netip.ParsePrefix(a); err == nil && prefix.Addr().Is4() {
			own = append(own, prefix.Addr())
		}
	}
	e := l.listeners[link]
	key := joined(own) + "%" + tree(l.probes.Root).text("sys/class/net", link, "ifindex")
	if e != nil && e.addresses != key {
		unix.Close(e.socket)
		delete(l.listeners, link)
		e = nil
	}
	if e == nil && len(own) > 0 {
		socket, err := listen(link, own)
		if err != nil {
			l.probes.Log.Debug("cannot listen for address conflicts", "link", link, "error", err)
			return nil
		}
		if l.listeners == nil {
			l.listeners = map[string]*arpListener{}
		}
		e = &arpListener{socket, key}
		l.listeners[link] = e
	}
	if e == nil {
		return nil
	}
	return claims(func(b []byte) (int, error) {
		n, _, err := unix.Recvfrom(e.socket, b, 0)
		return n, err
	})
}

// claims drains the socket and returns the senders' MAC addresses by IP address.
func claims(read func([]byte) (int, error)) map[string]string {
	out := map[string]string{}
	buffer := make([]byte, 128)
	for {
		n, err := read(buffer)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return out
		}
		var p arp.Packet
		if p.UnmarshalBinary(buffer[:n]) == nil {
			out[p.SenderIP.String()] = p.SenderHardwareAddr.String()
		}
	}
}

// listen opens a socket that receives only ARP packets whose sender address is in own.
func listen(link string, own []netip.Addr) (socket int, err error) {
	at, err := net.InterfaceByName(link)
	if err != nil {
		return 0, err
	}
	const senderIP = 14 // RFC 826, for Ethernet and IPv4
	program := []bpf.Instruction{bpf.LoadAbsolute{Off: senderIP, Size: 4}}
	for _, address := range own {
		raw := address.As4()
		program = append(program,
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: binary.BigEndian.Uint32(raw[:]), SkipTrue: 1},
			bpf.RetConstant{Val: 1 << 16},
		)
	}
	raw, err := bpf.Assemble(append(program, bpf.RetConstant{Val: 0}))
	if err != nil {
		return 0, err
	}
	filter := make([]unix.SockFilter, len(raw))
	for i, r := range raw {
		filter[i] = unix.SockFilter{Code: r.Op, Jt: r.Jt, Jf: r.Jf, K: r.K}
	}
	// With protocol 0 the socket receives nothing until the filter is attached and the socket is bound.
	socket, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	err = unix.SetsockoptSockFprog(socket, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER,
		&unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]})
	if err == nil {
		err = unix.Bind(socket, &unix.SockaddrLinklayer{Protocol: networkOrder(unix.ETH_P_ARP), Ifindex: at.Index})
	}
	if err != nil {
		unix.Close(socket)
		return 0, err
	}
	return socket, nil
}

func networkOrder(n uint16) uint16 {
	if binary.NativeEndian.Uint16([]byte{1, 0}) == 1 {
		return bits.ReverseBytes16(n)
	}
	return n
}
