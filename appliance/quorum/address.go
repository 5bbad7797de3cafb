package quorum

import (
	"net"

	"roost/appliance/spec"
	"roost/appliance/store"
)

// urlsAt returns the API URL and the peer URL of a controller.
func urlsAt(address string) (apiURL, peerURL string) {
	return "https://" + net.JoinHostPort(address, apiPort), "https://" + net.JoinHostPort(address, peerPort)
}

// managementAddress returns a host's address in the management subnet, or "" if it has none.
func managementAddress(tx *store.Tx, host string) string {
	if address, found := store.Configs().Peek(tx, host).RoleAddress(spec.RoleManagement); found {
		return address.String()
	}
	return ""
}
