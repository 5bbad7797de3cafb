package probe

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"github.com/vishvananda/netlink"
	"golang.org/x/net/dns/dnsmessage"
)

// queryNameServer returns a function that queries a DNS server for the root's NS records. Any response counts,
// including a refusal.
func queryNameServer(port string) func(context.Context, netip.Addr) error {
	return func(ctx context.Context, server netip.Addr) error {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		question := dnsmessage.Message{
			Header: dnsmessage.Header{ID: uint16(time.Now().UnixNano()), RecursionDesired: true},
			Questions: []dnsmessage.Question{
				{Name: dnsmessage.MustNewName("."), Type: dnsmessage.TypeNS, Class: dnsmessage.ClassINET},
			},
		}
		packet, err := question.Pack()
		if err != nil {
			return err
		}
		conn, err := new(net.Dialer).DialContext(ctx, "udp", net.JoinHostPort(server.String(), port))
		if err != nil {
			return err
		}
		defer conn.Close()
		deadline, _ := ctx.Deadline()
		if err := conn.SetDeadline(deadline); err != nil {
			return err
		}
		if _, err := conn.Write(packet); err != nil {
			return err
		}
		_, err = conn.Read(make([]byte, 512))
		return err
	}
}

// gatewayProbe checks that the default gateways respond. It has the kernel resolve them by ARP, and sends no packets
// itself.
type gatewayProbe struct {
	probes  *Probes
	resolve func(gateway) error
}

// gateway is an IPv4 next hop.
type gateway struct {
	link    string
	address netip.Addr
}

func (l *gatewayProbe) check(_ context.Context, f *result) {
	t := tree(l.probes.Root)
	all := defaultGateways(t.routes())
	neighbors := t.text("proc/net/arp")
	var unreachable []netip.Addr
	for _, g := range all {
		state := stateOf(neighbors, g)
		if state == "0x0" { // resolution failed
			unreachable = append(unreachable, g.address)
		}
		if state == "0x6" {
			continue // a static entry, which resolving would replace
		}
		if err := l.resolve(g); err != nil {
			l.probes.Log.Debug("cannot resolve gateway", "error", err)
		}
	}
	if len(unreachable) > 0 && len(unreachable) == len(all) {
		f.add("gateway-unreachable", "", "gateway "+joined(unreachable)+" does not respond")
	}
}

// defaultGateways returns the distinct next hops of the default routes.
func defaultGateways(routes []procfs.NetRouteLine) (out []gateway) {
	for _, route := range routes {
		if route.Destination != 0 || route.Mask != 0 || route.Gateway == 0 {
			continue
		}
		var address [4]byte
		binary.NativeEndian.PutUint32(address[:], route.Gateway) // the kernel prints it in host byte order
		if g := (gateway{route.Iface, netip.AddrFrom4(address)}); !slices.Contains(out, g) {
			out = append(out, g)
		}
	}
	return out
}

// stateOf returns the flags of a next hop in the ARP table, or "" if it has no entry. procfs is not used here: it
// rejects the entire table if one hardware address is truncated, as those of InfiniBand are.
func stateOf(table string, g gateway) string {
	for line := range strings.Lines(table) {
		fields := strings.Fields(line) // address, type, flags, MAC address, mask, interface (proc_net_arp(5))
		if len(fields) == 6 && fields[0] == g.address.String() && fields[5] == g.link {
			return fields[2]
		}
	}
	return ""
}

// resolveNeighbor makes the kernel resolve or revalidate a neighbor.
func resolveNeighbor(g gateway) error {
	link, err := net.InterfaceByName(g.link)
	if err != nil {
		return err
	}
	if len(link.HardwareAddr) == 0 {
		return nil // a tunnel has no neighbors
	}
	err = netlink.NeighSet(&netlink.Neigh{
		LinkIndex: link.Index, Family: netlink.FAMILY_V4, IP: g.address.AsSlice(), Flags: netlink.NTF_USE,
		HardwareAddr: make(net.HardwareAddr, len(link.HardwareAddr)), // required, but unused
	})
	if err != nil {
		return fmt.Errorf("cannot resolve %s on %s: %w", g.address, g.link, err)
	}
	return nil
}
