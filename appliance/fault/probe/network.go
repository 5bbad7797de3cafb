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

// askNameServer asks a server for those of the root, which each knows or refuses to tell. Any answer will do.
func askNameServer(port string) func(context.Context, netip.Addr) error {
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

// gateways looks whether the routers that lead out of the site answer. The kernel finds out when it is told that
// somebody wants to send there; no packet of ours is needed.
type gateways struct {
	probes *Probes
	want   func(gateway) error
}

// gateway is a router of IPv4.
type gateway struct {
	link    string
	address netip.Addr
}

func (l *gateways) find(_ context.Context, f *finds) {
	t := tree(l.probes.Root)
	all := parseGateways(t.text("proc/net/route"))
	neighbours := t.text("proc/net/arp")
	var silent []netip.Addr
	for _, g := range all {
		state := stateOf(neighbours, g)
		if state == "0x0" { // the kernel looked for it in vain
			silent = append(silent, g.address)
		}
		if state == "0x6" {
			continue // somebody wrote it there, and the kernel would forget it
		}
		if err := l.want(g); err != nil {
			l.probes.Log.Debug("cannot have the gateway looked for", "error", err)
		}
	}
	if len(silent) > 0 && len(silent) == len(all) {
		f.add("gateway-unreachable", "", "its gateway "+joined(silent)+" does not answer")
	}
}

// parseGateways reads the default routes of /proc/net/route, whose addresses are hexadecimal in the order of the
// processor.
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

// stateOf returns the flags that the kernel has for a router; empty: it was not looked for.
func stateOf(table string, g gateway) string {
	for line := range strings.Lines(table) {
		fields := strings.Fields(line) // address, type, flags, MAC address, mask, interface (proc_net_arp(5))
		if len(fields) == 6 && fields[0] == g.address.String() && fields[5] == g.link {
			return fields[2]
		}
	}
	return ""
}

// lookFor has the kernel ask whether a neighbour is there.
func lookFor(g gateway) error {
	link, err := net.InterfaceByName(g.link)
	if err != nil {
		return err
	}
	if len(link.HardwareAddr) == 0 {
		return nil // a tunnel has no neighbours
	}
	err = netlink.NeighSet(&netlink.Neigh{
		LinkIndex: link.Index, Family: netlink.FAMILY_V4, IP: g.address.AsSlice(), Flags: netlink.NTF_USE,
		HardwareAddr: make(net.HardwareAddr, len(link.HardwareAddr)), // has to be there, and is not used
	})
	if err != nil {
		return fmt.Errorf("cannot look for %s at %s: %w", g.address, g.link, err)
	}
	return nil
}
