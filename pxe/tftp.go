package pxe

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"

	"golang.org/x/sync/errgroup"

	"roost/pxe/tftp"
)

func (a *service) openTFTP(group *errgroup.Group) error {
	at := netip.AddrPortFrom(a.binding.address, a.config.Ports.TFTP)
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(at))
	if err != nil {
		return fmt.Errorf("cannot listen for TFTP on %s: %w", at, err)
	}
	server := tftp.New(tftp.Config{Find: a.find, Observe: a.transferred, Transfers: a.config.Transfers,
		PerHost: max(1, a.config.PerHost/2), Log: a.config.Log})
	group.Go(func() error { return server.Serve(a.ctx, conn) })
	return nil
}

// find implements tftp.Config.Find.
func (a *service) find(ctx context.Context, peer netip.AddrPort, name string) (tftp.File, error) {
	c, ok := a.identify(peer.Addr())
	if !ok {
		return tftp.File{}, tftp.ErrUnknownPeer
	}
	offer, err := a.decide(ctx, c)
	if err != nil {
		a.emit(Event{Kind: Refused, Client: c, File: name, Reason: err.Error()})
		return tftp.File{}, err
	}
	switch file, ok, err := offer.shimFile(name); {
	case err != nil:
		return tftp.File{}, err
	case ok:
		return tftp.File{Size: file.Size, Open: a.withLease(c, file.Open)}, nil
	case name == offer.tftpName():
		return tftp.File{Size: offer.UKI.Size, Open: a.withLease(c, offer.UKI.Open)}, nil
	case name == ipxeName && a.config.IPXE != nil:
		return tftp.File{Size: int64(len(a.config.IPXE)), Open: a.withLease(c, func() (io.ReadSeekCloser, error) {
			return memory{bytes.NewReader(a.config.IPXE)}, nil
		})}, nil
	}
	return tftp.File{}, tftp.ErrNotFound
}

// memory is an in-memory file with a no-op Close.
type memory struct{ *bytes.Reader }

func (memory) Close() error { return nil }

// transferred implements tftp.Config.Observe.
func (a *service) transferred(t tftp.Transfer) {
	log := a.config.Log.With("interface", a.iface.Name, "peer", t.Peer, "file", t.Name)
	switch t.Outcome {
	case tftp.Probed:
		return // the firmware only queried the size
	case tftp.Busy:
		log.Warn("too many TFTP transfers; the machine must retry")
		return
	case tftp.Refused:
		if errors.Is(t.Err, tftp.ErrUnknownPeer) {
			log.Debug("ignored TFTP request", "reason", t.Err) // these are easy to forge in large numbers
		} else {
			log.Info("refused TFTP request", "reason", t.Err)
		}
		return
	}
	c, ok := a.identify(t.Peer.Addr())
	if !ok && !errors.Is(t.Err, net.ErrClosed) {
		c = Client{Interface: a.iface.Name, Address: t.Peer.Addr()} // its lease expired during the transfer
	}
	e := Event{Kind: TFTPStarted, Client: c, File: t.Name, Bytes: t.Sent, Took: t.Duration}
	switch t.Outcome {
	case tftp.Done:
		e.Kind = TFTPDone
		a.clients.fetched(c)
		log.Info("sent file by TFTP", "bytes", t.Sent, "window", t.Window, "repeats", t.Repeats, "took", t.Duration)
	case tftp.Failed:
		e.Kind = TFTPFailed
		e.Reason = t.Err.Error()
		log.Warn("TFTP transfer failed", "bytes", t.Sent, "error", t.Err)
	}
	a.emit(e)
}
