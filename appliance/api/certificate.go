package api

import (
	"time"

	"roost/images"
)

// ConsoleCertificate is one of the site's own for its web console, which browsers know without being told. It is the
// body of PUT /v1/site/certificate, of which Chain and Key are read.
type ConsoleCertificate struct {
	Schema int    `json:"schema"`        // 1
	Chain  string `json:"chain"`         // PEM, the console's own first
	Key    string `json:"key,omitempty"` // PEM; never in an answer

	Names       []string      `json:"names,omitempty"` // DNS names at which the console shows it
	Issuer      string        `json:"issuer,omitempty"`
	Expires     time.Time     `json:"expires,omitzero"`
	Fingerprint images.Digest `json:"fingerprint,omitempty"` // SHA-256 of the certificate, as browsers show it
	Installed   time.Time     `json:"installed,omitzero"`
	By          string        `json:"by,omitempty"` // who installed it
}
