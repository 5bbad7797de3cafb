package vip

import (
	"context"
	"errors"
	"net/netip"

	"github.com/vishvananda/netlink"
)

// Yield turns ARP off on the interface of one of this host's IPv4 addresses if another machine has that too, and on
// otherwise. Without ARP, the interface is off the network, but local programs can still use the address.
func Yield(ctx context.Context, address netip.Addr) error {
	n, mask := interfaceFor(address)
	if n == nil || !address.Is4() {
		return nil
	}
	other := n.owner(ctx, address, mask)
	link, err := netlink.LinkByIndex(n.index)
	switch err = errors.Join(err, ctx.Err()); {
	case err != nil:
		return err
	case other != nil:
		return netlink.LinkSetARPOff(link)
	}
	return netlink.LinkSetARPOn(link)
}
