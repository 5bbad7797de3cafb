package vip

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
)

// link is a packet socket on an interface's network, where other machines may have the address.
type link struct {
	address netip.Addr
	nic     *nic
	packets *packets
	conn    *packet.Conn
	claims  chan claim // claims from other machines
	ended   chan error // the error that stopped the reader
}

// claim is a packet in which another machine announces the address, or probes it before taking it.
type claim struct {
	by    net.HardwareAddr
	probe bool
}

// conflictError means that another machine has the address.
type conflictError struct{ by net.HardwareAddr }

func (e *conflictError) Error() string {
	return fmt.Sprintf("the machine with the MAC address %s has it, too; "+
		"take it from that machine, or choose another with 'roost site config --edit'", e.by)
}

// listen starts to collect other machines' claims.
func listen(n *nic, address netip.Addr) (*link, error) {
	l := &link{
		address: address, nic: n, packets: packetsOf(address),
		claims: make(chan claim, 8), ended: make(chan error, 1),
	}
	var filter []bpf.RawInstruction
	var err error
	if len(l.packets.filter) > 0 {
		filter, err = bpf.Assemble(l.packets.filter)
		if err != nil {
			return nil, err
		}
	}
	i := &net.Interface{Index: n.index, Name: n.name, HardwareAddr: n.mac}
	l.conn, err = packet.Listen(i, packet.Datagram, l.packets.protocol, &packet.Config{Filter: filter})
	if err != nil {
		return nil, fmt.Errorf("cannot listen on %s: %w", n.name, err)
	}
	go func() { l.ended <- l.read() }()
	return l, nil
}

func (l *link) close() {
	l.conn.Close()
	<-l.ended
}

// read returns when the connection is closed or its interface goes down.
func (l *link) read() error {
	b := make([]byte, 1<<11)
	for {
		n, from, err := l.conn.ReadFrom(b)
		if err != nil {
			return fmt.Errorf("cannot listen on %s: %w", l.nic.name, err)
		}
		claims, probes := l.packets.claims(b[:n], l.address)
		sender, ok := from.(*packet.Addr)
		own := func(mac net.HardwareAddr) bool { return ok && slices.Equal(mac, sender.HardwareAddr) }
		if !claims && !probes || !ok || slices.ContainsFunc(l.nic.own, own) {
			continue
		}
		select {
		case l.claims <- claim{sender.HardwareAddr, probes}:
		default: // enough claims are queued
		}
	}
}

func (l *link) sendProbe() error { return l.send(l.packets.probe) }
func (l *link) announce() error  { return l.send(l.packets.announcement) }

func (l *link) send(build builder) error {
	m, err := build(l.address, l.nic.mac)
	if err == nil {
		_, err = l.conn.WriteTo(m.content, &packet.Addr{HardwareAddr: m.to})
	}
	if err != nil {
		return fmt.Errorf("cannot send on %s: %w", l.nic.name, err)
	}
	return nil
}

// Number of probes before an address is taken: PROBE_NUM of RFC 5227 for a new address, and one if another controller
// may have taken it over.
const (
	fullProbes  = 3
	quickProbes = 1
)

const probeWait = time.Second // PROBE_MIN; doubled after the last probe (ANNOUNCE_WAIT)

// probe fails if another machine has the address, or is about to take it.
func (l *link) probe(ctx context.Context, probes int) error {
	for n := range probes {
		if err := l.sendProbe(); err != nil {
			return err
		}
		wait := probeWait
		if n == probes-1 {
			wait = 2 * probeWait
		}
		select {
		case <-ctx.Done():
			return nil
		case c := <-l.claims:
			return &conflictError{c.by}
		case <-time.After(wait):
		}
	}
	return nil
}
