package verify

import (
	"context"
	"crypto/subtle"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	listenTime   = time.Minute
	transferTime = 2 * time.Second
	peerTimeout  = 5 * time.Second
	echoTimeout  = 200 * time.Millisecond
	minPacket    = 128   // bytes, with the headers and the token
	maxPacket    = 65535 // size of the largest IP packet
)

func (t *task) isAuthentic(b []byte) bool {
	return t.Token != "" && len(b) >= len(t.Token) &&
		subtle.ConstantTimeCompare(b[:len(t.Token)], []byte(t.Token)) == 1
}

// listen opens the ports of a network check, and serves them until ctx ends, for at most listenTime.
func listen(ctx context.Context, t *task, background *sync.WaitGroup) error {
	udp, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(t.Address))
	if err != nil {
		return err
	}
	tcp, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(t.Address))
	if err != nil {
		return errors.Join(err, udp.Close())
	}
	background.Go(func() { acknowledge(udp, t) })
	background.Go(func() {
		for conn, err := tcp.Accept(); err == nil; conn, err = tcp.Accept() {
			receive(conn, t)
		}
	})
	background.Go(func() {
		select {
		case <-ctx.Done():
		case <-time.After(listenTime):
		}
		udp.Close()
		tcp.Close()
	})
	return nil
}

// acknowledge responds to each authentic datagram with its size.
func acknowledge(conn *net.UDPConn, t *task) {
	for b := make([]byte, maxPacket); ; {
		n, from, err := conn.ReadFromUDPAddrPort(b)
		if err != nil {
			return
		}
		if t.isAuthentic(b[:n]) {
			_, _ = conn.WriteToUDPAddrPort(binary.BigEndian.AppendUint16(nil, uint16(n)), from) // the peer retries
		}
	}
}

// receive discards an authentic stream for transferTime, and responds with the number of bytes.
func receive(conn net.Conn, t *task) {
	defer conn.Close()
	token := make([]byte, len(t.Token))
	_ = conn.SetDeadline(time.Now().Add(time.Second))
	if _, err := io.ReadFull(conn, token); err != nil || !t.isAuthentic(token) {
		return
	}
	_ = conn.SetDeadline(time.Now().Add(transferTime))
	var total uint64
	for b, err := make([]byte, 256<<10), error(nil); err == nil; {
		var n int
		n, err = conn.Read(b)
		total += uint64(n)
	}
	_ = conn.SetDeadline(time.Now().Add(peerTimeout))
	_ = binary.Write(conn, binary.BigEndian, total) // the peer reports a failure
	_, _ = io.Copy(io.Discard, conn)                // closing with unread data would reset the connection
}

// measureThroughput returns the Mbit/s of one TCP connection, as the peer has received them.
func measureThroughput(ctx context.Context, t *task) (outcome, error) {
	dialer := net.Dialer{Timeout: peerTimeout, LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(t.From, 0))}
	conn, err := dialer.DialContext(ctx, "tcp", t.Address.String())
	if err != nil {
		return outcome{}, err
	}
	var sender sync.WaitGroup
	defer sender.Wait()
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(transferTime + peerTimeout))
	sender.Go(func() {
		_, err := io.WriteString(conn, t.Token)
		for b := make([]byte, 256<<10); err == nil && ctx.Err() == nil; {
			_, err = conn.Write(b)
		}
	})
	var total uint64
	if err := binary.Read(conn, binary.BigEndian, &total); err != nil {
		return outcome{}, fmt.Errorf("cannot complete the transfer: %w", err)
	}
	return outcome{Value: float64(total) * 8 / 1e6 / transferTime.Seconds()}, nil
}

// measureMTU returns the size of the largest IP packet that reaches the peer unfragmented, up to the link's MTU.
func measureMTU(ctx context.Context, t *task) (outcome, error) {
	headers := 28
	level := unix.IPPROTO_IP
	option := unix.IP_MTU_DISCOVER
	if t.From.Is6() {
		headers = 48
		level = unix.IPPROTO_IPV6
		option = unix.IPV6_MTU_DISCOVER
	}
	dialer := net.Dialer{LocalAddr: net.UDPAddrFromAddrPort(netip.AddrPortFrom(t.From, 0))}
	dialer.Control = func(_, _ string, c syscall.RawConn) (err error) {
		failed := c.Control(func(fd uintptr) { // sets "don't fragment", and ignores a cached path MTU
			err = unix.SetsockoptInt(int(fd), level, option, unix.IP_PMTUDISC_PROBE)
		})
		return errors.Join(failed, err)
	}
	conn, err := dialer.DialContext(ctx, "udp", t.Address.String())
	if err != nil {
		return outcome{}, err
	}
	defer conn.Close()
	packet := append([]byte(t.Token), make([]byte, maxPacket)...)
	size := largest(minPacket, min(t.MTU, maxPacket), func(size int) bool {
		return ctx.Err() == nil && arrives(conn, packet[:size-headers])
	})
	if size == 0 {
		return outcome{}, fmt.Errorf("%s does not respond to UDP", t.Address)
	}
	return outcome{Value: float64(size)}, nil
}

// largest returns the largest size from low to high that fits, or 0.
func largest(low, high int, fits func(int) bool) int {
	if high < low || !fits(low) {
		return 0
	}
	for size := high; low < high; size = (low + high + 1) / 2 {
		if fits(size) {
			low = size
		} else {
			high = size - 1
		}
	}
	return low
}

// arrives reports whether the peer acknowledges a datagram in one of three attempts.
func arrives(conn net.Conn, datagram []byte) bool {
	for range 3 {
		_ = conn.SetDeadline(time.Now().Add(echoTimeout))
		_, err := conn.Write(datagram)
		for size := uint16(0); err == nil; { // it may be the late response to another size
			if err = binary.Read(conn, binary.BigEndian, &size); err == nil && int(size) == len(datagram) {
				return true
			}
		}
	}
	return false
}
