package component

import (
	"net"
	"time"
)

// Signer is the site's certificate authority.
type Signer interface {
	// Service signs a PEM certificate request for a service that a host offers under its own name and addresses.
	Service(request, host string, addresses []net.IP, now time.Time) (chain string, err error)
	RootPEM() string
}
