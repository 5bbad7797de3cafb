package client

import (
	"fmt"
	"net"
)

// checkSource refuses a connection from an IPv6 link-local address to a global one. The kernel selects that source
// while a host has the route of a router advertisement but no usable address yet, and the site would record it as the
// host's address.
func checkSource(local, remote net.Addr) error {
	from, _ := local.(*net.TCPAddr)
	to, _ := remote.(*net.TCPAddr)
	if from != nil && to != nil && from.IP.To4() == nil && from.IP.IsLinkLocalUnicast() && to.IP.IsGlobalUnicast() {
		return fmt.Errorf("cannot connect to %s: this machine has only a link-local address so far", to)
	}
	return nil
}
