package reroute

import (
	"bytes"
	"crypto/rand"
	"net"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

// socketBuffer holds the packets of a round in a large site, including requests that wait for ARP.
const socketBuffer = 2 << 20

// ping sends an echo request on each path, and returns the paths that answer within a round.
func ping(paths []path) map[path]bool {
	targets := map[netip.Addr][]netip.Addr{}
	for _, p := range paths {
		targets[p.from] = append(targets[p.from], p.to)
	}
	answered := map[path]bool{}
	var mu sync.Mutex
	var wait sync.WaitGroup
	for from, list := range targets {
		wait.Go(func() {
			replies := pingFrom(from, list)
			mu.Lock()
			defer mu.Unlock()
			for to := range replies {
				answered[path{from, to}] = true
			}
		})
	}
	wait.Wait()
	return answered
}

// pingFrom returns the targets that answer. Errors count as loss: a link without carrier has no address or route.
func pingFrom(from netip.Addr, targets []netip.Addr) map[netip.Addr]bool {
	network := "ip4:1"
	request := icmp.Type(ipv4.ICMPTypeEcho)
	reply := icmp.Type(ipv4.ICMPTypeEchoReply)
	if from.Is6() {
		network = "ip6:58"
		request = ipv6.ICMPTypeEchoRequest
		reply = ipv6.ICMPTypeEchoReply
	}
	conn, err := net.ListenIP(network, &net.IPAddr{IP: from.AsSlice()})
	if err != nil {
		return nil
	}
	defer conn.Close()
	if raw, err := conn.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // the default sizes suit all but the largest sites
			_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, socketBuffer)
			_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, socketBuffer)
		})
	}
	nonce := []byte(rand.Text())
	packet, err := (&icmp.Message{Type: request, Body: &icmp.Echo{Data: nonce}}).Marshal(nil)
	if err != nil || conn.SetDeadline(time.Now().Add(round)) != nil {
		return nil
	}
	for _, to := range targets {
		_, _ = conn.WriteToIP(packet, &net.IPAddr{IP: to.AsSlice()})
	}
	replies := map[netip.Addr]bool{}
	for b := make([]byte, 256); len(replies) < len(targets); {
		n, sender, err := conn.ReadFromIP(b)
		if err != nil {
			break
		}
		m, err := icmp.ParseMessage(reply.Protocol(), b[:n])
		if err == nil && m.Type == reply && bytes.HasSuffix(b[:n], nonce) {
			address, _ := netip.AddrFromSlice(sender.IP)
			replies[address.Unmap()] = true
		}
	}
	return replies
}
