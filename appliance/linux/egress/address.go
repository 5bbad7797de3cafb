package egress

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
)

// ErrForbidden reports an address that a user may not choose.
var ErrForbidden = errors.New("not the address of another machine")

// metadataAddresses are the metadata services of clouds that are not link-local: those of Alibaba, Azure, AWS and
// Google.
var metadataAddresses = []string{"100.100.100.200", "168.63.129.16", "fd00:ec2::254", "fd20:ce::254"}

// RequireRemote rejects what [RequireRoutable] does, and this host's own addresses, because services there trust
// requests from the site's own programs. Private networks are allowed: most servers of a site are in them.
func RequireRemote(address netip.Addr) error {
	own, err := net.InterfaceAddrs() // not cached: they change, for example on failover
	if err != nil {
		return fmt.Errorf("cannot check whether %s is the address of another machine: %w", address, err)
	}
	return checkRemote(address, own)
}

// RequireRoutable rejects loopback, link-local, multicast and unspecified addresses, and those of metadata services.
func RequireRoutable(address netip.Addr) error { return checkRemote(address, nil) }

func checkRemote(address netip.Addr, own []net.Addr) error {
	address = address.Unmap().WithZone("")
	isOwn := slices.ContainsFunc(own, func(a net.Addr) bool {
		prefix, err := netip.ParsePrefix(a.String())
		return err == nil && prefix.Addr().Unmap() == address
	})
	if isOwn || !address.IsGlobalUnicast() || slices.Contains(metadataAddresses, address.String()) {
		return fmt.Errorf("%s is %w", address, ErrForbidden)
	}
	return nil
}
