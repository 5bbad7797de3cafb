// Package linuxtest reserves machine resources for a test, so that concurrent tests cannot take them.
package linuxtest

import (
	"fmt"
	"net"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// Port reserves a loopback TCP address on which the test may listen any number of times. Until the test ends, the
// kernel does not assign the port to another socket. Connections are refused while there is no listener.
func Port(t testing.TB) string {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("cannot reserve a port: %v", err)
		}
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	check(err)
	t.Cleanup(func() { unix.Close(fd) })
	check(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)) // Go's listeners set it too
	check(unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	own, err := unix.Getsockname(fd)
	check(err)
	return fmt.Sprintf("127.0.0.1:%d", own.(*unix.SockaddrInet4).Port)
}

// Listen returns a TCP listener whose address is free as soon as it is closed. An ordinary one keeps listening in the
// child process that a parallel test has just forked, until that child executes its program.
func Listen(address string) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	socket, err := l.(*net.TCPListener).File()
	if err != nil {
		l.Close()
		return nil, err
	}
	return &listener{l, sync.OnceValue(func() error {
		defer socket.Close()
		l.Close() // first, so that Accept returns net.ErrClosed
		return unix.Shutdown(int(socket.Fd()), unix.SHUT_RDWR)
	})}, nil
}

type listener struct {
	net.Listener
	close func() error
}

func (l *listener) Close() error { return l.close() }
