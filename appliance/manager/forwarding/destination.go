package forwarding

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"syscall"
	"time"

	"roost/appliance/linux/egress"
)

const connectTimeout = 5 * time.Second // for each address

// destination is a resolved target.
type destination struct {
	subject string // subject of its audit record
	name    string // identifies the VM or pod; may be empty
	peers   []peer // at least one, in the order in which they are tried
	allow   func(netip.Addr) error
	hint    string // next step if no peer accepts a connection
}

// peer is one address of a destination.
type peer struct {
	host string // IP address, or the DNS name of a BMC
	port uint16
	mac  net.HardwareAddr // the only sender whose packets are accepted; nil: any
}

func (p peer) address() string { return net.JoinHostPort(p.host, strconv.Itoa(int(p.port))) }

// describe returns the detail of the audit record.
func (d *destination) describe() string {
	var addresses []string
	for _, p := range d.peers {
		addresses = append(addresses, p.address())
	}
	return strings.TrimSpace(d.name + " at " + strings.Join(addresses, ", "))
}

// dial connects to the first peer that accepts.
func (d *destination) dial(ctx context.Context) (*net.TCPConn, error) {
	var failures []string
	for _, p := range d.peers {
		conn, err := p.dial(ctx, d.allow)
		if err == nil {
			return conn, nil
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		failures = append(failures, p.address()+": "+p.explain(err))
	}
	return nil, conflict(strings.Join(failures, "; "), d.hint)
}

func (p peer) dial(ctx context.Context, allow func(netip.Addr) error) (*net.TCPConn, error) {
	dialer := egress.Guard{Allow: allow, Timeout: connectTimeout}.Dialer()
	guard := dialer.Control
	dialer.Control = func(network, address string, socket syscall.RawConn) error {
		if err := guard(network, address, socket); err != nil || p.mac == nil {
			return err
		}
		return acceptOnly(socket, p.mac)
	}
	conn, err := dialer.DialContext(ctx, "tcp", p.address())
	if err != nil {
		return nil, err
	}
	tcp := conn.(*net.TCPConn)
	if err := checkUntranslated(tcp); err != nil {
		tcp.Close()
		return nil, err
	}
	return tcp, nil
}

// explain returns the cause of a failed connection, without the address.
func (p peer) explain(err error) string {
	failure, ok := errors.AsType[*net.OpError](err)
	switch {
	case !ok:
		return err.Error()
	case failure.Timeout() && p.mac != nil:
		return "no response from the VM's MAC address " + p.mac.String()
	case failure.Timeout():
		return "no response"
	}
	return failure.Err.Error()
}
