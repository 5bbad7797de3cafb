// Package linuxtest reserves machine resources for a test, so that concurrent tests cannot take them.
package linuxtest

import (
	"fmt"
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
