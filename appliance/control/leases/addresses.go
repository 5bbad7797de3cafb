package leases

import (
	"net"
	"net/netip"

	"roost/appliance/store"
)

// AddressesOf returns the addresses that are leased to a MAC address now. Any client can request a lease for it.
func AddressesOf(tx *store.Tx, mac net.HardwareAddr) (list []netip.Addr) {
	for _, l := range Current(tx, tx.Now())[mac.String()] {
		list = append(list, netip.MustParseAddr(l.Address))
	}
	return list
}
