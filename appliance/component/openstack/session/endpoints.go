package session

import (
	"net"
	"strconv"

	"roost/appliance/component/access"
)

// Public ports of the APIs, besides [access.KeystonePort].
const (
	PlacementPort = 8778
	GlancePort    = 9292
	NeutronPort   = 9696
	NovaPort      = 8774
	CinderPort    = 8776
)

// URL returns the URL of a path at a port of the APIs.
func URL(address string, port int, path string) string {
	return "https://" + net.JoinHostPort(address, strconv.Itoa(port)) + path
}

// KeystoneURL returns the URL at which clients log in.
func KeystoneURL(address string) string { return URL(address, access.KeystonePort, "/v3") }

// EndpointsAt returns the [Session.Endpoint] of the APIs at an address.
func EndpointsAt(address string) func(kind string) string {
	return func(kind string) string {
		switch kind {
		case "identity":
			return KeystoneURL(address) + "/"
		case "placement":
			return URL(address, PlacementPort, "/")
		case "image":
			return URL(address, GlancePort, "/v2/")
		case "network":
			return URL(address, NeutronPort, "/v2.0/")
		case "compute":
			return URL(address, NovaPort, "/v2.1/")
		case "volumev3":
			return URL(address, CinderPort, "/v3/")
		}
		panic("no project of kind " + kind) // callers pass constants
	}
}
