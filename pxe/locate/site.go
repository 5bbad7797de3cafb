// Package locate finds the boot server of a site by DHCP, proxyDHCP or DHCPv6.
package locate

import "context"

// Found is a site whose boot server has answered. Nothing in it is authenticated.
type Found struct {
	Name          string `json:"name"`
	Controller    string `json:"controller"`    // URL
	CAFingerprint string `json:"caFingerprint"` // sha256:<hex> of the site's root certificate
	MAC           string `json:"-"`             // of the NIC on which it answered
}

// Site makes one attempt on all links with a carrier. It returns nil, nil if no boot server answers.
func Site(ctx context.Context) (*Found, error) { return nil, ctx.Err() }
