package linuxtest

import (
	"net"
	"testing"
)

func TestListenAgainWhileInherited(t *testing.T) {
	address := Port(t)
	for range 2 {
		l, err := Listen(address)
		if err != nil {
			t.Fatal(err)
		}
		inherited, err := l.(*listener).Listener.(*net.TCPListener).File()
		if err != nil {
			t.Fatal(err)
		}
		defer inherited.Close()
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
