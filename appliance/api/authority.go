package api

import (
	"time"

	"roost/images"
)

// ControllerAuthority is the certificate authority of one controller, which the site's root key signs.
type ControllerAuthority struct {
	Host        string        `json:"host"` // id
	Name        string        `json:"name"` // of the host
	Fingerprint images.Digest `json:"fingerprint"`
	// PEM; empty until the active controller has reached this one. A renewal reads only this field.
	Certificate string    `json:"certificate,omitempty"`
	Expires     time.Time `json:"expires,omitzero"`
}
