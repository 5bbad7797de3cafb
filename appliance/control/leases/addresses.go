package leases

import (
	"encoding/hex"
	"net"
	"net/netip"

	"roost/appliance/store"
	"roost/pxe/lease"
)

// AddressesOf returns the addresses that are leased to a MAC address now. Any client can request a lease for it.
func AddressesOf(tx *store.Tx, mac net.HardwareAddr) (list []netip.Addr) {
	machine := hex.EncodeToString(mac)
	for _, r := range table().Scan(tx) {
		if r.Machine == machine && r.State == lease.Bound && tx.Now().Before(r.Until) {
			list = append(list, r.Address)
		}
	}
	return list
}
