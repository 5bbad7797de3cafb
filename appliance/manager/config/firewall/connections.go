package firewall

import (
	"encoding/binary"
	"encoding/hex"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// The rules take every segment of an open TCP connection for a reply, so they count no client that connected before
// they were loaded. An audit finds those among the host's sockets.

// States of a socket in /proc/net/tcp.
const established, listening = "01", "0A"

// socket is a line of /proc/net/tcp or /proc/net/tcp6.
type socket struct {
	local, remote netip.AddrPort
	state         string
}

// readSockets returns the TCP sockets of the host at root.
func readSockets(root string) (list []socket) {
	for _, name := range []string{"tcp", "tcp6"} {
		text, _ := os.ReadFile(filepath.Join(root, "proc/net", name)) // a kernel may have no IPv6
		list = append(list, parseSockets(string(text))...)
	}
	return list
}

func parseSockets(text string) (list []socket) {
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) < 4 {
			continue
		}
		s := socket{parseEndpoint(fields[1]), parseEndpoint(fields[2]), fields[3]}
		if s.local.IsValid() && s.remote.IsValid() {
			list = append(list, s)
		}
	}
	return list
}

// parseEndpoint parses a hexadecimal ADDRESS:PORT, whose address consists of 32-bit words in the host's byte order. The
// result is invalid if the text is.
func parseEndpoint(text string) netip.AddrPort {
	digits, number, _ := strings.Cut(text, ":")
	words, errAddress := hex.DecodeString(digits)
	port, errPort := strconv.ParseUint(number, 16, 16)
	if errAddress != nil || errPort != nil || len(words)%4 != 0 {
		return netip.AddrPort{}
	}
	for word := range slices.Chunk(words, 4) {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	address, _ := netip.AddrFromSlice(words)
	return netip.AddrPortFrom(address.Unmap(), uint16(port))
}

// clientsOf counts the open connections of other machines to the listening sockets, by source and port.
func clientsOf(sockets []socket) map[netip.AddrPort]uint64 {
	own := map[netip.Addr]bool{}
	listens := map[netip.AddrPort]bool{}
	onAll := func(s socket) netip.AddrPort { return netip.AddrPortFrom(netip.Addr{}, s.local.Port()) }
	for _, s := range sockets {
		own[s.local.Addr()] = true
		switch {
		case s.state != listening:
		case s.local.Addr().IsUnspecified():
			listens[onAll(s)] = true
		default:
			listens[s.local] = true
		}
	}
	clients := map[netip.AddrPort]uint64{}
	for _, s := range sockets {
		if s.state == established && !own[s.remote.Addr()] && (listens[s.local] || listens[onAll(s)]) {
			clients[netip.AddrPortFrom(s.remote.Addr(), s.local.Port())]++
		}
	}
	return clients
}

// withConnected marks the connected clients that the policy would deny, and adds those that are not among the counted
// denials. Each of their connections counts as one packet, which is the one that has opened it.
func (p policy) withConnected(counted []api.FirewallDenial, sockets []socket) []api.FirewallDenial {
	var list []api.FirewallDenial
	counted = slices.Clone(counted)
	enforced := p.enforced()
	for client, n := range clientsOf(sockets) {
		d := api.FirewallDenial{
			Source: client.Addr().String(), Protocol: "tcp", Port: int(client.Port()), Packets: n, Connected: true,
		}
		i := slices.IndexFunc(counted, func(c api.FirewallDenial) bool {
			return c.Source == d.Source && c.Protocol == d.Protocol && c.Port == d.Port
		})
		switch {
		case enforced.admits(client.Addr(), d.Protocol, d.Port):
		case i >= 0:
			counted[i].Connected = true
		default:
			list = append(list, d)
		}
	}
	list = append(mostFrequent(list), counted...) // a port scan must not displace them
	slices.SortFunc(list, byFrequency)
	return list
}

// enforced returns the policy in the mode enforce.
func (p policy) enforced() policy {
	c := *p.config
	c.Firewall = c.Firewall.WithMode(spec.FirewallEnforce)
	p.config = &c
	return p
}
