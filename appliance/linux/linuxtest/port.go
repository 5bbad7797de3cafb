// Package linuxtest gives tests resources of the machine that other tests cannot take from them.
package linuxtest

import (
	"fmt"
	"testing"

	"golang.org/x/sys/unix"
)

// Port returns a TCP address of the loopback at which the test may listen later, any number of times. Until the test
// ends the kernel gives the port to nobody else who asks for a free one; connections are refused while nobody listens.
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
	check(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)) // as listeners of Go have it
	check(unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	own, err := unix.Getsockname(fd)
	check(err)
	return fmt.Sprintf("127.0.0.1:%d", own.(*unix.SockaddrInet4).Port)
}
