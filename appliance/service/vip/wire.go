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

// wire is the network beside an interface, where other machines may have the address.
type wire struct {
	address netip.Addr
	nic     *nic
	packets *packets
	conn    *packet.Conn
	claims  chan claim // of other machines
	ended   chan error // why there will be no more claims
}

// claim is a packet of another machine that says it has the address, or that it asks before it takes it.
type claim struct {
	by    net.HardwareAddr
	probe bool
}

// conflictError says that another machine has the address.
type conflictError struct{ by net.HardwareAddr }

func (e *conflictError) Error() string {
	return fmt.Sprintf("the machine with the MAC address %s has it, too; "+
		"take it from that machine, or choose another with 'roost site config --edit'", e.by)
}

// listen begins to gather what others claim.
func listen(n *nic, address netip.Addr) (*wire, error) {
	w := &wire{
		address: address, nic: n, packets: packetsOf(address),
		claims: make(chan claim, 8), ended: make(chan error, 1),
	}
	var filter []bpf.RawInstruction
	var err error
	if len(w.packets.filter) > 0 {
		if filter, err = bpf.Assemble(w.packets.filter); err != nil {
			return nil, err
		}
	}
	i := &net.Interface{Index: n.index, Name: n.name, HardwareAddr: n.mac}
	if w.conn, err = packet.Listen(i, packet.Datagram, w.packets.protocol, &packet.Config{Filter: filter}); err != nil {
		return nil, fmt.Errorf("cannot listen on %s: %w", n.name, err)
	}
	go func() { w.ended <- w.read() }()
	return w, nil
}

func (w *wire) close() {
	w.conn.Close()
	<-w.ended
}

// read ends when the connection is closed, or its interface is down.
func (w *wire) read() error {
	b := make([]byte, 1<<11)
	for {
		n, from, err := w.conn.ReadFrom(b)
		if err != nil {
			return fmt.Errorf("cannot listen on %s: %w", w.nic.name, err)
		}
		claims, probes := w.packets.claims(b[:n], w.address)
		sender, ok := from.(*packet.Addr)
		own := func(mac net.HardwareAddr) bool { return ok && slices.Equal(mac, sender.HardwareAddr) }
		if !claims && !probes || !ok || slices.ContainsFunc(w.nic.own, own) {
			continue
		}
		select {
		case w.claims <- claim{sender.HardwareAddr, probes}:
		default: // there are enough
		}
	}
}

func (w *wire) ask() error      { return w.send(w.packets.question) }
func (w *wire) announce() error { return w.send(w.packets.announcement) }

func (w *wire) send(build write) error {
	m, err := build(w.address, w.nic.mac)
	if err == nil {
		_, err = w.conn.WriteTo(m.content, &packet.Addr{HardwareAddr: m.to})
	}
	if err != nil {
		return fmt.Errorf("cannot send on %s: %w", w.nic.name, err)
	}
	return nil
}

// How often others are asked before an address is taken: PROBE_NUM of RFC 5227 where it is new, once where another
// controller may have taken it.
const (
	thorough = 3
	brief    = 1
)

const patience = time.Second // for answers, PROBE_MIN; twice as long after the last question, ANNOUNCE_WAIT

// probe fails if another machine has the address, or is about to take it.
func (w *wire) probe(ctx context.Context, questions int) error {
	for n := range questions {
		if err := w.ask(); err != nil {
			return err
		}
		wait := patience
		if n == questions-1 {
			wait = 2 * patience
		}
		select {
		case <-ctx.Done():
			return nil
		case c := <-w.claims:
			return &conflictError{c.by}
		case <-time.After(wait):
		}
	}
	return nil
}
