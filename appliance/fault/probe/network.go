package probe

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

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
	all := parseGateways(t.text("proc/net/route"))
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

// parseGateways returns the default routes in /proc/net/route, whose addresses are hexadecimal in host byte order.
func parseGateways(table string) (out []gateway) {
	for line := range strings.Lines(table) {
		fields := strings.Fields(line) // interface, destination, gateway, flags, counts, metric, mask
		if len(fields) < 8 || fields[1] != "00000000" || fields[7] != "00000000" {
			continue
		}
		raw, err := hex.DecodeString(fields[2])
		if err != nil || len(raw) != 4 || binary.BigEndian.Uint32(raw) == 0 {
			continue
		}
		address := [4]byte{}
		binary.NativeEndian.PutUint32(address[:], binary.BigEndian.Uint32(raw))
		if g := (gateway{fields[0], netip.AddrFrom4(address)}); !slices.Contains(out, g) {
			out = append(out, g)
		}
	}
	return out
}

// stateOf returns the flags of a next hop in the ARP table, or "" if it has no entry.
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
