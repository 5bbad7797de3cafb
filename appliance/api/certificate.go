package api

import (
	"time"

	"roost/images"
)

// ConsoleCertificate is a certificate for the web console from a CA that browsers already trust.
type ConsoleCertificate struct {
	Schema int    `json:"schema"`        // format version, always 1
	Chain  string `json:"chain"`         // certificate chain, PEM, leaf first
	Key    string `json:"key,omitempty"` // private key, PEM; never in a response

	Names       []string      `json:"names,omitempty"`       // DNS names for which the console presents it
	Issuer      string        `json:"issuer,omitempty"`      // name of the issuing CA
	Expires     time.Time     `json:"expires,omitzero"`      // expiry of the certificate
	Fingerprint images.Digest `json:"fingerprint,omitempty"` // SHA-256 of the certificate, as browsers show it
	Installed   time.Time     `json:"installed,omitzero"`    // time of installation
	By          string        `json:"by,omitempty"`          // operator who installed it
}
