package api

import (
	"time"

	"roost/images"
)

// ControllerAuthority is the intermediate CA of a controller, signed by the site's root key.
type ControllerAuthority struct {
	Host        string        `json:"host"`        // host ID
	Name        string        `json:"name"`        // host name
	Fingerprint images.Digest `json:"fingerprint"` // fingerprint of the CA's public key
	// CA certificate, PEM; absent until the active controller has contacted this controller.
	Certificate string    `json:"certificate,omitempty"`
	Expires     time.Time `json:"expires,omitzero"` // expiry of the certificate
}
