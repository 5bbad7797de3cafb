package vip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"roost/images/sleep"
)

// AbortConnections resets this host's connections to a virtual IP of IPv4 when that leaves it, until ctx ends. Such a
// connection has the virtual IP as its source too, so it would get neither a response nor a reset for 15 minutes. The
// kernel's events also cover an address that expires after a crash of its holder.
func AbortConnections(ctx context.Context, log *slog.Logger) error {
	for again := true; again; again = sleep.For(ctx, time.Second) {
		within, cancel := context.WithCancel(ctx)
		updates := make(chan netlink.AddrUpdate, 64)
		if err := netlink.AddrSubscribe(updates, within.Done()); err != nil {
			cancel()
			log.Warn("cannot watch addresses", "error", err)
			return nil
		}
		for u := range updates { // closed by the cancellation, or after an overflow
			if err := abort(u); err != nil {
				log.Warn("connections to a virtual IP may hang", "address", u.LinkAddress.IP, "error", err)
			}
		}
		cancel()
	}
	return nil
}

func abort(u netlink.AddrUpdate) error {
	address := u.LinkAddress.IP
	if ones, bits := u.LinkAddress.Mask.Size(); u.NewAddr || ones != 32 || bits != 32 {
		return nil
	}
	sockets, err := netlink.SocketDiagTCP(unix.AF_INET)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return fmt.Errorf("cannot list connections: %w", err)
	}
	var last error
	for _, s := range sockets {
		if s.State == netlink.TCP_TIME_WAIT || !s.ID.Source.Equal(address) || !s.ID.Destination.Equal(address) {
			continue
		}
		err := netlink.SocketDestroy(&net.TCPAddr{IP: address, Port: int(s.ID.SourcePort)},
			&net.TCPAddr{IP: address, Port: int(s.ID.DestinationPort)})
		if err != nil && !errors.Is(err, unix.ENOENT) {
			last = fmt.Errorf("cannot reset a connection: %w", err)
		}
	}
	return last
}
