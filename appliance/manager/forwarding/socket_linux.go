package forwarding

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// acceptOnly makes a socket drop each packet whose Ethernet header has another source than mac.
func acceptOnly(socket syscall.RawConn, mac net.HardwareAddr) error {
	if len(mac) != 6 {
		return fmt.Errorf("cannot filter by %s: it is no Ethernet address", mac)
	}
	const source = 1<<32 - 0x200000 + 6 // SKF_LL_OFF of linux/filter.h, and the length of the destination
	const load, equals = unix.BPF_LD | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	filter := []unix.SockFilter{
		{Code: load | unix.BPF_W, K: source},
		{Code: equals, K: binary.BigEndian.Uint32(mac), Jf: 3},
		{Code: load | unix.BPF_H, K: source + 4},
		{Code: equals, K: uint32(binary.BigEndian.Uint16(mac[4:])), Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: math.MaxUint32}, // the entire packet
		{Code: unix.BPF_RET | unix.BPF_K, K: 0},
	}
	var attachErr error
	controlErr := socket.Control(func(fd uintptr) {
		program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
		attachErr = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, program)
	})
	if err := cmp.Or(controlErr, attachErr); err != nil {
		return fmt.Errorf("cannot filter by MAC address: %w", err)
	}
	return nil
}

// checkUntranslated returns an error if this host's NAT has redirected a connection. The socket does not show that.
func checkUntranslated(conn *net.TCPConn) error {
	local := unmapped(conn.LocalAddr())
	remote := unmapped(conn.RemoteAddr())
	actual, err := replySource(local, remote)
	switch {
	case errors.Is(err, unix.ENOENT): // NAT needs tracking
		return nil
	case err != nil:
		return fmt.Errorf("cannot check whether the connection was redirected: %w", err)
	case actual != remote:
		return fmt.Errorf("this host redirects it to %s, as for the external IP of a Kubernetes service", actual)
	}
	return nil
}

func unmapped(a net.Addr) netip.AddrPort {
	at := a.(*net.TCPAddr).AddrPort()
	return netip.AddrPortFrom(at.Addr().Unmap(), at.Port())
}

// replySource returns the sender of the replies to a TCP connection, from the kernel's connection tracking. Package
// netlink could only list the entire table.
func replySource(local, remote netip.AddrPort) (netip.AddrPort, error) {
	family := unix.AF_INET
	source := nl.CTA_IP_V4_SRC
	destination := nl.CTA_IP_V4_DST
	if remote.Addr().Is6() {
		family = unix.AF_INET6
		source = nl.CTA_IP_V6_SRC
		destination = nl.CTA_IP_V6_DST
	}
	tuple := nl.NewRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_ORIG, nil)
	addresses := tuple.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_IP, nil)
	addresses.AddRtAttr(source, local.Addr().AsSlice())
	addresses.AddRtAttr(destination, remote.Addr().AsSlice())
	ports := tuple.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_PROTO, nil)
	ports.AddRtAttr(nl.CTA_PROTO_NUM, []byte{unix.IPPROTO_TCP})
	ports.AddRtAttr(nl.CTA_PROTO_SRC_PORT, nl.BEUint16Attr(local.Port()))
	ports.AddRtAttr(nl.CTA_PROTO_DST_PORT, nl.BEUint16Attr(remote.Port()))
	request := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_CTNETLINK<<8|nl.IPCTNL_MSG_CT_GET, unix.NLM_F_ACK)
	request.AddData(&nl.Nfgenmsg{NfgenFamily: uint8(family), Version: nl.NFNETLINK_V0})
	request.AddData(tuple)
	messages, err := request.Execute(unix.NETLINK_NETFILTER, 0)
	if err != nil {
		return netip.AddrPort{}, err
	}
	if len(messages) != 1 || len(messages[0]) < nl.SizeofNfgenmsg {
		return netip.AddrPort{}, unix.EBADMSG
	}
	reply := attribute(messages[0][nl.SizeofNfgenmsg:], nl.CTA_TUPLE_REPLY)
	address, ok := netip.AddrFromSlice(attribute(attribute(reply, nl.CTA_TUPLE_IP), source))
	port := attribute(attribute(reply, nl.CTA_TUPLE_PROTO), nl.CTA_PROTO_SRC_PORT)
	if !ok || len(port) != 2 {
		return netip.AddrPort{}, unix.EBADMSG
	}
	return netip.AddrPortFrom(address, binary.BigEndian.Uint16(port)), nil
}

// attribute returns the value of a netlink attribute in a list, or nil.
func attribute(list []byte, kind int) []byte {
	all, _ := nl.ParseRouteAttr(list) // a malformed list has none
	i := slices.IndexFunc(all, func(a syscall.NetlinkRouteAttr) bool {
		return int(a.Attr.Type&nl.NLA_TYPE_MASK) == kind
	})
	if i < 0 {
		return nil
	}
	return all[i].Value
}
