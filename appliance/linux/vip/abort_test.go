package vip

import (
	"errors"
	"net"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func TestConnectionToRemovedAddressIsReset(t *testing.T) {
	t.Parallel()
	m := network(t, 1)[0]
	address := must(netlink.ParseAddr("10.77.0.100/32"))
	check(m.link.AddrAdd(m.nic, address))
	m.within(func() {
		l := must(net.Listen("tcp", ":7443"))
		defer l.Close()
		virtual := must(net.Dial("tcp", "10.77.0.100:7443"))
		own := must(net.Dial("tcp", "10.77.0.1:7443"))
		defer virtual.Close()
		defer own.Close()
		updates := make(chan netlink.AddrUpdate, 64)
		check(netlink.AddrSubscribe(updates, t.Context().Done()))
		check(m.link.AddrDel(m.nic, address))
		for u := range updates {
			check(abort(u))
			if !u.NewAddr {
				break
			}
		}
		check(virtual.SetDeadline(time.Now().Add(time.Minute)))
		if _, err := virtual.Read(make([]byte, 1)); !errors.Is(err, unix.ECONNABORTED) {
			t.Errorf("the connection to the virtual IP: %v", err)
		}
		if _, err := own.Write([]byte("x")); err != nil {
			t.Errorf("the connection to the host's own address: %v", err)
		}
	})
}
