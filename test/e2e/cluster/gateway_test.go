package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"

	"roost/images/sleep"
	"roost/test/e2e"
)

// displaceGateway moves the control plane to the host of the gateway, unless that is the worker, and returns its new
// host. The gateway must then be on another one.
func (s *site) displaceGateway(ctx context.Context) (owner string, err error) {
	owner, err = s.gateway(ctx)
	if owner == worker {
		owner = second
	}
	if err != nil {
		return "", err
	}
	if err := s.moveControlPlane(ctx, owner); err != nil {
		return owner, err
	}
	return owner, s.awaitGatewayLeaves(ctx, owner)
}

func (s *site) awaitGatewayLeaves(ctx context.Context, host string) error {
	return s.await(ctx, func() error {
		gateway, err := s.gateway(ctx)
		if err == nil && (gateway == host || gateway == "") {
			err = fmt.Errorf("the gateway is on %q", gateway)
		}
		return err
	})
}

// loseGateway cuts the power of the gateway's host, once both guests are elsewhere, and measures the outage by ping.
func (g *guest) loseGateway(ctx context.Context, other *guest) error {
	owner, err := g.awaitOwner(ctx)
	if err != nil {
		return err
	}
	if err := g.awaitGatewayLeaves(ctx, owner); err != nil {
		return err
	}
	gateway, err := g.gateway(ctx)
	if err != nil {
		return err
	}
	if err := g.migrate(ctx, owner); err != nil {
		return err
	}
	if err := other.migrate(ctx, owner); err != nil {
		return err
	}
	if err := g.awaitPing(ctx); err != nil {
		return err
	}
	if err := g.unbroken(ctx, "gateway lost: longest pause of a TCP stream", false, func() error {
		began := time.Now()
		err := g.powerOff(gateway)
		if err == nil {
			err = g.awaitPing(ctx)
		}
		g.Figure("gateway lost: until a guest responds to ping (target 5 s)", e2e.Since(began))
		return err
	}); err != nil {
		return err
	}
	return g.returnHypervisor(ctx, gateway)
}

// awaitPing sends the guest ten echo requests a second, until it responds.
func (g *guest) awaitPing(ctx context.Context) error {
	conn, err := g.Dial(ctx, "ip4:icmp", g.address)
	if err != nil {
		return err
	}
	defer conn.Close()
	request, err := (&icmp.Message{Type: ipv4.ICMPTypeEcho, Body: &icmp.Echo{ID: 1}}).Marshal(nil)
	if err != nil {
		return err
	}
	replied := make(chan struct{})
	go func() {
		for reply := make([]byte, 128); ; { // an unreachable host is an error too
			n, _, err := conn.(*net.IPConn).ReadFrom(reply)
			if errors.Is(err, net.ErrClosed) || n > 0 && reply[0] == byte(ipv4.ICMPTypeEchoReply) {
				close(replied)
				return
			}
		}
	}()
	for sleep.For(ctx, 100*time.Millisecond) {
		select {
		case <-replied:
			return nil
		default:
			_, _ = conn.Write(request) // likewise
		}
	}
	return fmt.Errorf("%s does not respond to ping: %w", g.address, ctx.Err())
}
